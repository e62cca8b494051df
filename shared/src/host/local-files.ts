import { existsSync, statSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Looks up a program in PATH; undefined if it is not installed. */
export function findProgram(name: string, path = process.env.PATH ?? ""): string | undefined {
  const extensions = process.platform === "win32" ? [".exe", ".com", ".cmd", ".bat"] : [""];
  return path
    .split(delimiter)
    .flatMap((dir) => (dir === "" ? [] : extensions.map((extension) => join(dir, name + extension))))
    .find((file) => existsSync(file));
}

/** Unlike `existsSync`, throws if it cannot tell, as on a failing disk. */
export function pathExists(path: string): boolean {
  return statSync(path, { throwIfNoEntry: false }) !== undefined;
}
