// The servers that tests and benchmarks run are unpacked into build/debian, not installed. Importing this puts them on the PATH.
import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "./root.ts";

export const UNPACKED = join(root, "build/debian");
/** actionlint and shellcheck, which `npm run test:long` fetches. */
export const LINTERS = join(root, "build/linters");
/** Last on the PATH: tests prefer the machine's own, newer client. */
export const DOCKER_CLIENT = "client/docker";

/** Where a file of a server's package is, such as /usr/sbin/nginx. Before `npm test` has unpacked them, that is the machine's own. */
export const unpacked = (path: string): string => (existsSync(UNPACKED) ? join(UNPACKED, path) : path);

/** The path that a file has where its package is installed, and so in an image. */
export const asInstalled = (path: string): string => path.replace(`${UNPACKED}/`, "/");

const path = process.env.PATH ?? "";
if (existsSync(UNPACKED) && !path.includes(UNPACKED))
  process.env.PATH = [
    // Scripts that give a server what its installation would.
    join(root, "tools/servers"),
    ...["usr/sbin", "usr/bin"].map(unpacked),
    path,
    join(LINTERS, "bin"),
    unpacked(join(DOCKER_CLIENT, "..")),
  ].join(":");
