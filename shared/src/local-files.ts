import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";

/** Where a program is; undefined if it is not installed. */
export function findProgram(name: string, path = process.env.PATH ?? ""): string | undefined {
  return path
    .split(delimiter)
    .flatMap((dir) => (dir === "" ? [] : join(dir, name)))
    .find((file) => existsSync(file));
}

/** For `catch`: throws an error of the file system again, unless it has one of these codes. */
export function unless(...codes: string[]): (error: NodeJS.ErrnoException) => undefined {
  return (error) => {
    if (!codes.includes(error.code ?? "")) throw error;
    return undefined;
  };
}
