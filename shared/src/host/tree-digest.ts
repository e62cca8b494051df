import { createHash } from "node:crypto";
import { lstatSync, readdirSync, readFileSync, statSync } from "node:fs";
import { join } from "node:path";
import { isPlaceholder } from "../data/data-files.ts";

const MAX = { entries: 2_000, bytes: 16 << 20 };

/** The SHA-256 of a file, or of the names and contents of a folder's files. Undefined if it is large or cannot be read. */
export function treeDigest(root: string): string | undefined {
  const hash = createHash("sha256");
  const budget = { ...MAX };
  const add = (path: string, name: string): boolean => {
    const stats = name === "" ? statSync(path) : lstatSync(path);
    budget.bytes -= stats.isFile() ? stats.size : 0;
    if (--budget.entries < 0 || budget.bytes < 0) return false;
    if (stats.isFile()) hash.update(name && `\0${name}\0`).update(readFileSync(path));
    const children = stats.isDirectory() ? readdirSync(path).sort() : [];
    return children.every(
      (child) => child === ".git" || isPlaceholder(child) || add(join(path, child), `${name}/${child}`),
    );
  };
  try {
    return add(root, "") ? hash.digest("hex") : undefined;
  } catch {
    // callers treat a missing digest as a mismatch
    return undefined;
  }
}
