// What a run of tests has started, so that it can be removed although a test was interrupted or has crashed. Processes inherit a variable
// that names the run's folder, and labs leave a link there. A run within a run has a subfolder.
import { existsSync, mkdtempSync, readdirSync, readlinkSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { processesWhere } from "./state.ts";

/** Makes this process's later children part of a new run, and returns its folder. */
export function beginRun(): string {
  process.env.CREEL_TEST_RUN = mkdtempSync(join(process.env.CREEL_TEST_RUN ?? tmpdir(), "creel-run-"));
  return process.env.CREEL_TEST_RUN;
}

/** Adds a lab to the current run, if there is one. */
export function recordLab(id: string, dir: string): void {
  const run = process.env.CREEL_TEST_RUN;
  if (run !== undefined) symlinkSync(dir, join(run, id));
}

/** The labs that a run has created, with their folders. Most have been removed since. */
export function labsOf(run: string): { id: string; dir: string }[] {
  if (!existsSync(run)) return [];
  return readdirSync(run, { withFileTypes: true }).flatMap((entry) => {
    const path = join(run, entry.name);
    return entry.isDirectory() ? labsOf(path) : [{ id: entry.name, dir: readlinkSync(path) }];
  });
}

/** The processes of a run. Only root sees all of them. */
export const processesOf = (run: string): number[] =>
  processesWhere("environ", (variables) =>
    variables.some((variable) => `${variable}/`.startsWith(`CREEL_TEST_RUN=${run}/`)),
  );
