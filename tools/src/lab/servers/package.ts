// Debian packages of built checkouts, for servers.
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, utimesSync } from "node:fs";
import { join } from "node:path";
import { removeTreeSync } from "../../../../shared/src/host/remove-tree.ts";
import { root } from "../../root.ts";
import { CACHE } from "./tree.ts";

const PACKAGES = join(CACHE, "packages");
/** A cached package is removed after being unused for this long. */
const UNUSED_MS = 6 * 3_600_000;
/** What a package is made from. */
const INPUTS = [
  ...["build/creel", "build/creeld", "build/native", "node-raft-server/raft.node", "package.json"],
  ...["deploy/bin", "deploy/debian", "deploy/systemd", "tools/src/package"],
];
/** Runs in the checkout, so that each release is packed by its own code. */
const PACK = `
  import { execFileSync } from "node:child_process";
  import { existsSync, mkdirSync, renameSync } from "node:fs";
  import { packDebian } from "./tools/src/package/debian.ts";
  import { writeTree } from "./tools/src/package/tree.ts";
  const dir = process.argv[1], work = dir + ".new";
  if (!existsSync(dir)) {
    mkdirSync(work, { recursive: true });
    writeTree(work + "/tree");
    packDebian(work + "/tree", work, 0);
    execFileSync("rm", ["-r", work + "/tree"]);
    renameSync(work, dir);
  }`;

function filesAt(checkout: string, path: string): string[] {
  if (!statSync(join(checkout, path)).isDirectory()) return path.endsWith(".map") ? [] : [path];
  const names = readdirSync(join(checkout, path)).sort();
  return names.flatMap((name) => filesAt(checkout, join(path, name)));
}

function contentHash(checkout: string): string {
  const hash = createHash("sha1");
  for (const file of INPUTS.flatMap((path) => filesAt(checkout, path)))
    hash.update(`${file}\0`).update(readFileSync(join(checkout, file)));
  return hash.digest("hex").slice(0, 16);
}

/** The uncompressed Debian package of what a checkout has built last. It is cached by its content; do not change the file. */
export function debianPackage(checkout: string = root): string {
  const dir = join(PACKAGES, contentHash(checkout));
  if (!existsSync(dir)) {
    mkdirSync(PACKAGES, { recursive: true });
    for (const other of readdirSync(PACKAGES).map((name) => join(PACKAGES, name))) {
      const used = statSync(other, { throwIfNoEntry: false })?.mtimeMs;
      if (used !== undefined && Date.now() - used > UNUSED_MS) removeTreeSync(other);
    }
    const node = [join(checkout, "node_modules/.bin/node"), "--input-type=module", "--eval", PACK, dir];
    execFileSync("flock", [PACKAGES, ...node], { cwd: checkout, stdio: "pipe" });
  }
  utimesSync(dir, new Date(), new Date());
  return join(dir, readdirSync(dir)[0]!);
}
