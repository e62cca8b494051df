// The servers that tests and benchmarks run are unpacked into build/debian, not installed. Importing this puts them on the PATH.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "./root.ts";

export const UNPACKED = join(root, "build/debian");
/**
 * Copies of the scripts in tools/servers, which set up what installing a server would, and a link to the docker
 * client.
 */
export const WRAPPERS = join(root, "build/servers");
/** actionlint and shellcheck, which `npm run test:long` fetches. */
export const LINTERS = join(root, "build/linters");

/** The path of a file from a server's package, such as /usr/sbin/nginx. Falls back to the machine's own file. */
export const unpacked = (path: string): string =>
  existsSync(join(UNPACKED, path)) ? join(UNPACKED, path) : path;

/** The path of an unpacked file in a normal installation, and therefore in an image. */
export const asInstalled = (path: string): string => path.replace(`${UNPACKED}/`, "/");

const path = process.env.PATH ?? "";
if ([UNPACKED, WRAPPERS, LINTERS].some(existsSync) && !path.includes(UNPACKED))
  process.env.PATH = [
    WRAPPERS,
    ...["usr/sbin", "usr/bin"].map((folder) => join(UNPACKED, folder)),
    path,
    join(LINTERS, "bin"),
  ].join(":");
