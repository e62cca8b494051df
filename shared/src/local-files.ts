import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Where a program is; undefined if it is not installed. */
export function findProgram(name: string, path = process.env.PATH ?? ""): string | undefined {
  return path
    .split(delimiter)
    .flatMap((dir) => (dir === "" ? [] : join(dir, name)))
    .find((file) => existsSync(file));
}
