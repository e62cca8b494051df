import { execFileSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { buildImage, type ImageFile, whoamiImage } from "../../../tools/src/image.ts";
import type { Lab } from "../../../tools/src/lab/lab.ts";
import { asInstalled } from "../../../tools/src/servers.ts";

const APPLETS = [
  "sh",
  "cat",
  "echo",
  "ls",
  "id",
  "sleep",
  "true",
  "false",
  "env",
  "hostname",
  "mount",
  "umount",
  "nslookup",
  "wget",
  "ip",
  "ps",
  "dd",
  "head",
  "grep",
  "touch",
  "kill",
  "stat",
  "chown",
  "mkdir",
  "rm",
  "test",
  "seq",
  "tr",
  "nc",
  "unshare",
  "chroot",
  "dmesg",
  "date",
  "tar",
];

/** An image with Debian's static busybox, links for common commands, users and groups; `more` adds files. */
export function busyboxImage(tag = "busybox:latest", more: ImageFile[] = []): Promise<Buffer> {
  return buildImage({ tag, files: [...busyboxFiles(), ...more], cmd: ["/bin/sh"] });
}

/** The files of {@link busyboxImage}; `applets` are the links to busybox. */
export function busyboxFiles(applets: string[] = APPLETS): ImageFile[] {
  const path = ["/bin/busybox", "/usr/bin/busybox"].find(existsSync);
  if (path === undefined) throw new Error("busybox is missing: apt-get install busybox-static");
  return [
    { path: "bin/" },
    { path: "bin/busybox", content: readFileSync(path), mode: 0o755 },
    ...applets.map((name) => ({ path: `bin/${name}`, link: "busybox" })),
    { path: "etc/" },
    {
      path: "etc/passwd",
      content: Buffer.from("root:x:0:0:root:/root:/bin/sh\napp:x:1000:1000:app:/home/app:/bin/sh\n"),
    },
    { path: "etc/group", content: Buffer.from("root:x:0:\napp:x:1000:\nmore:x:2000:app\n") },
    { path: "root/", mode: 0o700 },
    { path: "tmp/", mode: 0o1777 },
  ];
}

/** An image with this machine's bash on top of busybox, for tests at a terminal. */
export async function bashImage(tag = "bash:latest"): Promise<Buffer> {
  const files = [...busyboxFiles(), ...bashFiles()];
  return buildImage({ tag, files, cmd: ["/bin/bash"], env: ["HISTFILE="] });
}

/** This machine's bash and its libraries. */
export function bashFiles(): ImageFile[] {
  return withLibraries("/bin/bash");
}

/** Programs of this machine and their libraries. */
export function withLibraries(...programs: string[]): ImageFile[] {
  const output = execFileSync("ldd", programs, { encoding: "utf8" });
  const libraries = [...output.matchAll(/(?:=> )?(\/\S+) \(0x/g)].map(([, path]) => path!);
  return [...new Set([...programs, ...libraries])].map((path) => ({
    path: asInstalled(path).slice(1),
    content: readFileSync(path),
    mode: 0o755,
  }));
}

/** Loads images on every node of a lab. */
export async function loadEverywhere(lab: Lab, images: Buffer[]): Promise<void> {
  await Promise.all(
    lab.nodes.flatMap((node) => images.map((image) => lab.rest(node.name).post("/images/load", image))),
  );
}

/** Loads whoami and busybox on every node. */
export async function loadTestImages(lab: Lab): Promise<void> {
  await loadEverywhere(lab, await Promise.all([whoamiImage(), busyboxImage()]));
}
