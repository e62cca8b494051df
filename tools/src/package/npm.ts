import { readdirSync } from "node:fs";
import { join } from "node:path";
import { createSync } from "tar";
import { version } from "./tree.ts";

/** Packs the tree as `npm pack` would, but with a choice of the compression level. Returns the archive's path. */
export function packNpm(tree: string, directory: string, level: number, name = "creel"): string {
  const file = join(directory, `${name}-${version}.tgz`);
  createSync(
    { file, cwd: tree, prefix: "package", gzip: { level }, portable: true },
    readdirSync(tree).sort(),
  );
  return file;
}
