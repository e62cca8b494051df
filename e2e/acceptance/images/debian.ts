// Building blocks for stand-in images: Debian packages with their own libraries, so nothing is installed on the
// machine.
import { createHash } from "node:crypto";
import { lstatSync, readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import type { ImageFile } from "../../../tools/src/image.ts";
import { program } from "../../src/clients/cli.ts";
import { CACHE } from "../../src/conformance/go.ts";

const UNNEEDED = /^usr\/share\/(doc|man|locale|info|lintian|perl5?)$|\/(gconv|systemd)$/;
const MERGED = ["bin", "sbin", "lib", "lib64"];

/** A text file of an image. */
export const text = (path: string, content: string): ImageFile => ({ path, content: Buffer.from(content) });

/** A shell script of an image, which exits at the first error. */
export const script = (path: string, body: string): ImageFile => ({
  ...text(path, `#!/bin/sh\nset -e\n${body}\n`),
  mode: 0o755,
});

function cacheOf(release: string, packages: string[]): string {
  const key = createHash("sha256").update(packages.join()).digest("hex").slice(0, 12);
  return join(CACHE, `${release}-${packages[0]}-${key}`);
}

function* walk(root: string, folder = ""): Generator<ImageFile> {
  for (const name of readdirSync(join(root, folder))) {
    const path = join(folder, name);
    if (UNNEEDED.test(path)) continue;
    const source = join(root, path);
    const stat = lstatSync(source);
    if (stat.isDirectory()) yield* walk(root, path);
    else if (stat.isSymbolicLink()) yield { path, link: readlinkSync(source) };
    else yield { path, content: readFileSync(source), mode: stat.mode & 0o777 };
  }
}

/** The files of packages that need no libraries. */
export function packageFiles(release: string, packages: string[]): ImageFile[] {
  const root = cacheOf(release, packages);
  unpackPackages(root, release, packages);
  return [...walk(root)];
}

/** The account that an image's server runs as. Its group has the same name and number. */
export interface Account {
  name: string;
  id: number;
  home: string;
}

/** A root file system with BusyBox, these packages and the libraries that they need. They are downloaded once. */
export function debianFiles(release: string, packages: string[], accounts: Account[]): ImageFile[] {
  const root = cacheOf(release, packages);
  unpackPackages(root, release, [...packages, "busybox-static"], { libraries: true });
  const unpacked = [...walk(root)];
  const busybox = unpacked.find(({ path }) => path.endsWith("bin/busybox"));
  if (busybox === undefined) throw new Error(`${root} has no BusyBox`);
  const applets = program(join(root, busybox.path), ["--list"]).stdout.trim().split("\n");
  const users = [{ name: "root", id: 0, home: "/root" }, ...accounts];
  return [
    ...MERGED.map((path) => ({ path, link: `usr/${path}` })),
    ...applets.map((name) => ({ path: `usr/bin/${name}`, link: "busybox" })),
    ...unpacked.map((file) =>
      MERGED.some((folder) => file.path.startsWith(`${folder}/`))
        ? { ...file, path: `usr/${file.path}` }
        : file,
    ),
    text(
      "etc/passwd",
      users.map(({ name, id, home }) => `${name}:*:${id}:${id}::${home}:/bin/sh\n`).join(""),
    ),
    text("etc/group", users.map(({ name, id }) => `${name}:x:${id}:\n`).join("")),
    script("usr/local/bin/gosu", `user=$1; shift\nexec su -m -s /bin/sh -c 'exec "$0" "$@"' -- "$user" "$@"`),
    { path: "root/", mode: 0o700 },
    { path: "tmp/", mode: 0o1777 },
    { path: "run/" },
    { path: "var/run", link: "/run" },
  ];
}
