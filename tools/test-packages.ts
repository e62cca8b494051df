// Gets the packages for the stages that the arguments of tools/test.ts select. Setup runs this during the build. It starts and enables
// no service. A server that only one test needs is unpacked by that test.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  currentPostgres,
  installQuietly,
  unpackPackages,
  unpackWithLibraries,
  updateLists,
} from "./src/debian-packages.ts";
import { targetOf } from "./src/package/native-build.ts";
import { root } from "./src/root.ts";
import { DOCKER_CLIENT, LINTERS, UNPACKED, WRAPPERS } from "./src/servers.ts";
import { isAvailable } from "./src/testing/availability.ts";
import { SERVERS, TOOLS } from "./src/testing/packages.ts";
import { fileListOf } from "./src/testing/programs.ts";
import { stagesFor } from "./src/testing/stages.ts";

type Entry = [name: string, packages: string[]];

function unpackServers(servers: Entry[]): void {
  const versioned = (name: string): string => name.replace("VERSION", currentPostgres);
  const files = unpackWithLibraries(
    UNPACKED,
    servers.flatMap(([, packages]) => packages.map(versioned)),
  );
  if (servers.some(([name]) => name === "docker")) {
    // Debian 12's client is 20.10, which builds without buildx and rejects compose files that have no version.
    rmSync(join(UNPACKED, "usr/bin/docker"), { force: true });
    unpackPackages(DOCKER_CLIENT, "trixie", ["docker-cli"]);
  }
  for (const [, packages] of servers)
    writeFileSync(fileListOf(packages), packages.map((name) => files.get(versioned(name))).join(""));
}

/** Only for unpacked servers: another one's wrapper would hide the machine's own program. */
function copyWrappers(): void {
  const folder = join(root, "tools/servers");
  for (const name of readdirSync(folder))
    if (existsSync(join(UNPACKED, "usr/sbin", name))) cpSync(join(folder, name), join(WRAPPERS, name));
}

/** Debian has neither actionlint nor micromamba, with which some long tests get further programs. */
function fetchLinters(): void {
  if (!isAvailable("micromamba"))
    throw new Error("micromamba is missing: install it, as CONTRIBUTING.md says");
  if (!isAvailable("actionlint"))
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

const needs = new Set<string>(stagesFor(process.argv.slice(2)).flatMap((stage) => stage.needs ?? []));
const isMissing = ([name]: Entry): boolean => needs.has(name) && !isAvailable(name);
const tools = Object.entries(TOOLS)
  .filter(isMissing)
  .flatMap(([, packages]) => packages);
const servers = Object.entries(SERVERS).filter(isMissing);
if (tools.length + servers.length > 0) updateLists();
if (tools.length > 0) attempt("install the tools", () => installQuietly("install", tools));
if (servers.length > 0) attempt("unpack the servers", () => unpackServers(servers));
copyWrappers();
if (needs.has("actionlint")) attempt("get the programs from conda-forge", fetchLinters);
if (needs.has("rust-arm64"))
  attempt("add Rust's library for arm64", () => execFileSync("rustup", ["target", "add", targetOf("arm64")]));
