// The servers that tests and benchmarks run are unpacked into build/debian, not installed. Importing this puts them on the PATH.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "./root.ts";

export const UNPACKED = join(root, "build/debian");
/** Copies of the scripts in tools/servers, which give a server what its installation would. */
export const WRAPPERS = join(root, "build/servers");
/** actionlint and shellcheck, which `npm run test:long` fetches. */
export const LINTERS = join(root, "build/linters");
/** Last on the PATH: tests prefer the machine's own, newer client. */
export const DOCKER_CLIENT = join(UNPACKED, "docker-cli");

/** Where a file of a server's package is, such as /usr/sbin/nginx. Before `npm test` has unpacked them, that is the machine's own. */
export const unpacked = (path: string): string => (existsSync(UNPACKED) ? join(UNPACKED, path) : path);

/** The path that a file has where its package is installed, and so in an image. */
export const asInstalled = (path: string): string => path.replace(`${UNPACKED}/`, "/");

const path = process.env.PATH ?? "";
if ([UNPACKED, LINTERS].some(existsSync) && !path.includes(UNPACKED))
  process.env.PATH = [
    WRAPPERS,
    ...["usr/sbin", "usr/bin"].map((folder) => join(UNPACKED, folder)),
    path,
    join(LINTERS, "bin"),
    join(DOCKER_CLIENT, "usr/bin"),
  ].join(":");
