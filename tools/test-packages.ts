// Gets the packages for the stages that the arguments of tools/test.ts select. Setup runs this during the build. It starts and enables
// no service. A server that only one test needs is unpacked by that test. What it cannot get, tools/test.ts reports with the reason.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { currentPostgres, installQuietly, unpackWithLibraries, updateLists } from "./src/debian-packages.ts";
import { root } from "./src/root.ts";
import { UNPACKED, WRAPPERS } from "./src/servers.ts";
import { FAILURES_FILE, isAvailable, isUnpacked, providerOf } from "./src/testing/availability.ts";
import { type PackageName, SERVERS, TOOLS } from "./src/testing/packages.ts";
import { fileListOf } from "./src/testing/programs.ts";
import { PROVIDERS } from "./src/testing/providers.ts";
import { needsOf } from "./src/testing/stage.ts";
import { stagesFor } from "./src/testing/stages.ts";

type Entry = [name: string, packages: string[]];

const failures: Record<string, string> = {};

function attempt(name: string, get: () => void): void {
  try {
    get();
  } catch (error) {
    failures[name] = (error as Error).message.trim().replaceAll(/\s*\n\s*/g, " ");
  }
}

/**
 * Installs all entries at once, which is faster. If that fails, retries one by one, so that a failing package does
 * not block the others.
 */
function getEach(entries: Entry[], get: (some: Entry[]) => void): void {
  try {
    if (entries.length > 0) get(entries);
  } catch {
    // The packages that caused the error raise it again.
    for (const entry of entries) attempt(entry[0], () => get([entry]));
  }
}

function installTools(tools: Entry[]): void {
  installQuietly(
    "install",
    tools.flatMap(([, packages]) => packages),
  );
}

function unpackServers(servers: Entry[]): void {
  const versioned = (name: string): string => name.replace("VERSION", currentPostgres);
  const files = unpackWithLibraries(
    UNPACKED,
    servers.flatMap(([, packages]) => packages.map(versioned)),
  );
  for (const [, packages] of servers)
    writeFileSync(fileListOf(packages), packages.map((name) => files.get(versioned(name))).join(""));
}

/** Copies only the wrappers of unpacked servers: any other would shadow the machine's own program. */
function copyWrappers(): void {
  const folder = join(root, "tools/servers");
  for (const name of readdirSync(folder)) {
    const [source, copy] = [join(folder, name), join(WRAPPERS, name)];
    // Within a stage the copies are read-only, and a stage runs this script too.
    const isCurrent = existsSync(copy) && readFileSync(copy).equals(readFileSync(source));
    if (!isCurrent && existsSync(join(UNPACKED, "usr/sbin", name))) cpSync(source, copy);
  }
}

const needs = new Set<string>(stagesFor(process.argv.slice(2)).flatMap(needsOf));
const missing = new Set([...needs].filter((name) => !isAvailable(name)));
const usedBy = (name: string): PackageName[] => providerOf(name)?.uses ?? [];
for (const name of missing) for (const used of usedBy(name)) if (!isAvailable(used)) missing.add(used);

const tools = Object.entries(TOOLS).filter(([name]) => missing.has(name));
// The machine's own server may be another version, so it is only a fallback.
const servers = Object.entries(SERVERS).filter(
  ([name]) => (needs.has(name) || missing.has(name)) && !isUnpacked(name),
);
if (missing.size + servers.length > 0) updateLists();
getEach(tools, installTools);
getEach(servers, unpackServers);
copyWrappers();
for (const [name, provider] of Object.entries(PROVIDERS).filter(([name]) => missing.has(name)))
  attempt(name, () => {
    const lacking = usedBy(name).find((used) => !isAvailable(used));
    if (lacking) throw new Error(`it needs ${lacking}: ${failures[lacking]}`);
    provider.get();
  });

for (const name of missing)
  if (!isAvailable(name)) {
    failures[name] ??= "its package does not have it";
    // tools/setup.mjs shows these lines.
    console.error(`Warning: cannot get ${name}: ${failures[name]}`);
  }
mkdirSync(dirname(FAILURES_FILE), { recursive: true });
writeFileSync(FAILURES_FILE, JSON.stringify(failures, undefined, 2));
