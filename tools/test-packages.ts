// Gets the packages for the stages that the arguments of tools/test.ts select. Setup runs this during the build. It starts and enables
// no service. A server that only one test needs is unpacked by that test.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { currentPostgres, installQuietly, unpackWithLibraries, updateLists } from "./src/debian-packages.ts";
import { targetOf } from "./src/package/native-build.ts";
import { root } from "./src/root.ts";
import { DOCKER_CLIENT, LINTERS, UNPACKED, WRAPPERS } from "./src/servers.ts";
import { SERVERS, TOOL_FILES, TOOLS } from "./src/testing/packages.ts";
import { stagesFor } from "./src/testing/stages.ts";

type Entry = [name: string, packages: string[]];

/** Exists once a server is completely unpacked. */
const stampOf = ([, packages]: Entry): string => join(UNPACKED, `.${packages.join("+")}`);

function unpackServers(servers: Entry[]): void {
  const packages = servers.flatMap(([, names]) =>
    names.map((name) => name.replace("VERSION", currentPostgres)),
  );
  unpackWithLibraries(UNPACKED, packages);
  const client = join(UNPACKED, DOCKER_CLIENT);
  mkdirSync(dirname(client), { recursive: true });
  // Later releases of Debian have it in another package.
  if (existsSync(join(UNPACKED, "usr/bin/docker"))) renameSync(join(UNPACKED, "usr/bin/docker"), client);
  for (const server of servers) writeFileSync(stampOf(server), "");
}

/** Only for unpacked servers: another one's wrapper would hide the machine's own program. */
function copyWrappers(): void {
  const folder = join(root, "tools/servers");
  for (const name of readdirSync(folder))
    if (existsSync(join(UNPACKED, "usr/sbin", name))) cpSync(join(folder, name), join(WRAPPERS, name));
}

/** Debian has neither actionlint nor micromamba, with which some long tests get further programs. */
function fetchLinters(): void {
  if (!has("micromamba")) throw new Error("micromamba is missing: install it, as CONTRIBUTING.md says");
  if (!has("actionlint"))
    execFileSync("micromamba", [
      "create",
      "-qy",
      "-p",
      LINTERS,
      "-c",
      "conda-forge",
      "actionlint",
      "shellcheck",
    ]);
}

/** On another system than Debian, the machine's own programs may do. tools/setup.mjs shows the warning. */
function attempt(what: string, work: () => void): void {
  try {
    work();
  } catch (error) {
    console.error(`Warning: cannot ${what}, so tests that need them may fail: ${(error as Error).message}`);
  }
}

const path = (process.env.PATH ?? "").split(":");
const has = (program: string): boolean => path.some((dir) => existsSync(resolve(dir, program)));
const needs = new Set<string>(stagesFor(process.argv.slice(2)).flatMap((stage) => stage.needs ?? []));
const tools = Object.entries(TOOLS).flatMap(([name, packages]) =>
  needs.has(name) && !has(TOOL_FILES[name] ?? name) ? packages : [],
);
const servers = Object.entries(SERVERS).filter(
  (server) => needs.has(server[0]) && !existsSync(stampOf(server)),
);
if (tools.length + servers.length > 0) updateLists();
if (tools.length > 0) attempt("install the tools", () => installQuietly("install", tools));
if (servers.length > 0) attempt("unpack the servers", () => unpackServers(servers));
copyWrappers();
if (needs.has("actionlint")) attempt("get the programs from conda-forge", fetchLinters);
if (needs.has("rust-arm64"))
  attempt("add Rust's library for arm64", () => execFileSync("rustup", ["target", "add", targetOf("arm64")]));
