import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { buildImage, type ImageFile } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { bashFiles, busyboxFiles } from "../images/images.ts";
import { TestRegistry } from "../servers/registry.ts";

/** The port of the registry on the lab's first host. */
export const REGISTRY_PORT = 5000;

/** The image that a stand-in imitates, which determines its files besides busybox. */
export type Kind = "busybox" | "alpine" | "centos";

/** Users of system services with their ids, for whom tests create files. */
const USERS = { daemon: 1, bin: 2, adm: 4, lp: 7, mail: 8, nobody: 65534 };

/** Commands that Debian's busybox lacks, with the options that tests use. */
const SCRIPTS = {
  "bin/addgroup": `#!/bin/sh
# addgroup -g ID NAME
echo "$3:x:$2:" >>/etc/group
`,
  "bin/adduser": `#!/bin/sh
# adduser -D [-u ID -G GROUP] NAME
id=$((1000 + $(wc -l </etc/passwd))) group=
while getopts Du:G: option; do
  case $option in u) id=$OPTARG ;; G) group=$OPTARG ;; esac
done
shift $((OPTIND - 1))
[ -n "$group" ] || { group=$1; addgroup -g $id $1; }
gid=$(grep "^$group:" /etc/group | cut -d: -f3)
echo "$1:x:$id:$gid::/home/$1:/bin/sh" >>/etc/passwd
mkdir -p /home/$1 && chown $id:$gid /home/$1
`,
};

/** An image with all commands of busybox, in place of one that tests take from the internet. */
export function standIn(kind: Kind, tag: string): Promise<Buffer> {
  const applets = execFileSync("busybox", ["--list"], { encoding: "utf8" }).trim().split("\n");
  const users = Object.entries(USERS);
  const texts: Record<string, string> = {
    "etc/passwd": `root:x:0:0:root:/root:/bin/sh\n${users.map(([name, id]) => `${name}:x:${id}:${id}::/:/bin/sh\n`).join("")}`,
    "etc/group": `root:x:0:\n${users.map(([name, id]) => `${name}:x:${id}:\n`).join("")}wheel:x:10:root\n`,
    "etc/nsswitch.conf": "passwd: files\n",
    ...(kind !== "busybox" && { "etc/os-release": `ID=${kind}\n` }),
    ...(kind === "alpine" && { "etc/alpine-release": "3.22.0\n" }),
  };
  const files: ImageFile[] = [
    ...busyboxFiles(applets.filter((applet) => applet !== "busybox")).filter(({ path }) => !(path in texts)),
    ...Object.entries(texts).map(([path, text]) => ({ path, content: Buffer.from(text), mode: 0o644 })),
    ...Object.entries(SCRIPTS).map(([path, text]) => ({ path, content: Buffer.from(text), mode: 0o755 })),
    ...(kind === "centos"
      ? [
          ...bashFiles(),
          ...["dev/", "proc/", "sys/", "usr/local/bin/"].map((path) => ({ path })),
          { path: "usr/bin/script", mode: 0o755, content: Buffer.alloc(0) },
        ]
      : []),
  ];
  const known = new Set(files.map(({ path }) => path));
  const parents = new Set(files.flatMap(({ path }) => parentsOf(path)).filter((path) => !known.has(path)));
  return buildImage({ tag, files: [...[...parents].map((path) => ({ path })), ...files], cmd: ["sh"] });
}

/** A path's parent directories, outermost first. */
function parentsOf(path: string): string[] {
  return [...path.matchAll(/\/(?=.)/g)].map(({ index }) => path.slice(0, index + 1));
}

/** Starts a registry on the lab's first host with these images, which are named by repository and tag. */
export async function registryWith(lab: Lab, images: Record<string, Kind>): Promise<TestRegistry> {
  const registry = await TestRegistry.start(lab, { port: REGISTRY_PORT });
  const dir = mkdtempSync(join(lab.dir, "images-"));
  for (const [name, kind] of Object.entries(images)) {
    const archive = join(dir, "image.tar");
    writeFileSync(archive, await standIn(kind, name));
    registry.put(`docker-archive:${archive}`, name);
  }
  rmSync(dir, { recursive: true });
  return registry;
}
