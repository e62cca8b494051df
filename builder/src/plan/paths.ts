import { posix } from "node:path";

/** Resolves `path` against `directory`, to an absolute path without a trailing slash. */
export function absolute(directory: string, path: string): string {
  return posix.resolve("/", directory, path);
}

/** The absolute target of `COPY`, with a trailing slash if it must be a directory. */
export function copyTarget(directory: string, target: string): string {
  const clean = absolute(directory, target);
  const isDirectory = target === "" || /(^|\/)\.?$/.test(target);
  return isDirectory && clean !== "/" ? `${clean}/` : clean;
}

/** A path within a source of `COPY`: absolute, and never above the source's root. */
export function withinSource(path: string): string {
  return absolute("/", path);
}
