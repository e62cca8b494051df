import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { version } from "./tree.ts";

/** Packs the tree as `npm pack` would, which compresses ten times slower. Returns the archive's path. */
export function packNpm(tree: string, directory: string, level: number, name = "creel"): string {
  const archive = join(directory, `${name}-${version}.tgz`);
  execFileSync("tar", [
    ...["--create", "--file", archive, "--use-compress-program", `gzip -${level}`],
    ...["--owner=0", "--group=0", "--numeric-owner", "--sort=name"],
    ...["--transform", "s,^[.],package,", "--directory", tree, "."],
  ]);
  return archive;
}
