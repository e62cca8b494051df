// Fails if the .proto files in proto/, or in the given folder, break the wire or storage formats of the last release.
// With `--record`, files that pass become the baseline: a step of each release (docs/contributors/releasing.md).
import { mkdtempSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { buf, spawnBuf } from "./src/proto/buf.ts";
import { root } from "./src/root.ts";

/** The compiled .proto files of the last release. It is checked in, because shallow clones and archives have no history. */
const BASELINE = "released.binpb";
/** Types and enum values of creel.cluster that were renamed since then. Their names are neither sent nor stored. */
const RENAMED = new Map<string, string>();
/** Methods that the last release never calls, and types that only they or reserved fields used. They may be deleted. */
const UNUSED = new Set<string>(["NodeStreams.Logs", "TaskLogsRequest"]);

/** The name of what a line of buf's output reports as deleted, with its service if it is a method. */
function deletedName(line: string): string {
  const [, name, service] =
    /present (?:RPC|message|enum) "([\w.]+)"(?: on service "(\w+)")? was deleted/.exec(line) ?? [];
  return [service, name].filter(Boolean).join(".");
}

const BUF_FOUND_BREAKS = 100;

/** Writes the baseline with the current names to a temporary file, so that renamed types are still compared field by field. */
function writeRenamedBaseline(folder: string): string {
  const released = buf(folder, ["build", BASELINE, "--output", "-#format=json"]).toString();
  const dir = mkdtempSync(join(tmpdir(), "creel-baseline-"));
  process.on("exit", () => removeTreeSync(dir));
  const path = join(dir, "released.json");
  writeFileSync(
    path,
    released.replace(/\w+/g, (name) => RENAMED.get(name) ?? name),
  );
  return path;
}

const { values, positionals } = parseArgs({
  options: { record: { type: "boolean" } },
  allowPositionals: true,
});
const folder = positionals[0] ?? join(root, "proto");

const { status, stdout, stderr } = spawnBuf(folder, ["breaking", "--against", writeRenamedBaseline(folder)]);
const breaks = stdout
  .toString()
  .split("\n")
  .filter((line) => line !== "" && !UNUSED.has(deletedName(line)));
if (breaks.length > 0 || (status !== 0 && status !== BUF_FOUND_BREAKS)) {
  console.error(
    `${breaks.map((line) => `${line}\n`).join("")}${stderr}The check against the last release failed. proto/README.md says what may change.`,
  );
  process.exitCode = 1;
} else if (values.record) {
  buf(folder, ["build", "--exclude-source-info", "--output", BASELINE]);
  console.log(`Recorded the formats in ${join(folder, BASELINE)}. Commit it with the release.`);
} else {
  console.log("The wire and storage formats are compatible with the last release.");
}
