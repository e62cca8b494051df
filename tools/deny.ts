// Checks the licences, sources and advisories of all dependencies: cargo-deny for the cargo workspace, npm audit
// for the lock file. Rust advisories come from a local copy of the RustSec database. With `--fetch` (`npm run
// advisories`), it downloads or updates that copy, and fails if anything cannot be checked. Without it, it contacts
// only the registries, and reports what it has not checked.
import { spawnSync } from "node:child_process";
import { statSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { cargoDeny, checkAdvisories } from "./src/cargo-deny.ts";
import { NOT_CHECKED } from "./src/results.ts";
import { root } from "./src/root.ts";

/** A marker next to cargo-deny's copy of the database. Its modification time is that of the last fetch. */
const FETCHED = join(process.env.CARGO_HOME ?? join(homedir(), ".cargo"), "advisory-dbs/fetched-by-creel");
const FRESH_DAYS = 7;
const fetches = process.argv.includes("--fetch");
const program = cargoDeny();
let failed = false;

function run(command: string, ...args: string[]): boolean {
  const { status } = spawnSync(command, args, { cwd: root, stdio: "inherit" });
  failed ||= status !== 0;
  return status === 0;
}

function notChecked(what: string): void {
  console.log(NOT_CHECKED + what);
  failed ||= fetches;
}

if (fetches && run(program, "fetch", "db")) writeFileSync(FETCHED, "");
const fetched = statSync(FETCHED, { throwIfNoEntry: false })?.mtime;
run(program, "--log-level", "error", "check", "licenses", "bans", "sources");
if (fetched) {
  const { status, stdout, stderr } = checkAdvisories();
  process.stdout.write(stderr + stdout);
  failed ||= status !== 0;
}
if (!fetched)
  notChecked(
    "Rust's advisories, as this machine has no copy of their database: npm run advisories fetches it",
  );
else if (Date.now() - fetched.getTime() > FRESH_DAYS * 86_400_000)
  notChecked(
    `Rust's advisories after ${fetched.toISOString().slice(0, 10)}: npm run advisories fetches them`,
  );

const audit = spawnSync("npm", ["audit", "--audit-level=low"], { cwd: root, encoding: "utf8" });
if (/audit endpoint returned an error|ENOTFOUND|ECONNREFUSED/.test(audit.stdout + audit.stderr))
  notChecked("npm's advisories, as the registry does not serve them");
else if (audit.status !== 0) {
  console.error(audit.stdout + audit.stderr);
  failed = true;
}
process.exit(failed ? 1 : 0);
