// This machine's Python, for images.
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import type { ImageFile } from "../../../tools/src/image.ts";
import { withLibraries } from "./images.ts";

export const PYTHON = "/usr/bin/python3";

/** Runs Python, and returns its output. */
export const python = (...args: string[]): string => execFileSync(PYTHON, args, { encoding: "utf8" }).trim();

/**
 * Files lose their modification times in an image, so bytecode is marked as unchecked (PEP 552). Otherwise every
 * start would compile it again.
 */
function contentOf(path: string): Buffer {
  const content = readFileSync(path);
  if (path.endsWith(".pyc")) content.writeUInt32LE(1, 4);
  return content;
}

/** The files of a folder, below `to` in an image. */
export function filesIn(folder: string, to: string, leftOut: RegExp): ImageFile[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .filter((path) => !leftOut.test(path))
    .filter((path) => statSync(join(folder, path), { throwIfNoEntry: false })?.isFile())
    .map((path) => ({ path: join(to, path), content: contentOf(join(folder, path)), mode: 0o755 }));
}

/** The interpreter and its standard library. May contain duplicate paths. */
export function pythonFiles(): ImageFile[] {
  const library = python("-c", "import sysconfig; print(sysconfig.get_path('stdlib'))");
  const modules = readdirSync(join(library, "lib-dynload")).map((name) => join(library, "lib-dynload", name));
  const programs = withLibraries(PYTHON, ...modules);
  // wheels still link to the libraries that glibc has since merged into libc
  const folder = dirname(programs.find(({ path }) => path.endsWith("/libc.so.6"))?.path ?? "");
  const parts = ["libpthread.so.0", "libdl.so.2", "librt.so.1", "libresolv.so.2"];
  return [
    ...programs,
    ...withLibraries(...parts.map((name) => `/${folder}/${name}`)),
    ...filesIn(library, library.slice(1), /^(test|config-[^/]*)\//),
    { path: "usr/bin/python", link: "python3" },
  ];
}
