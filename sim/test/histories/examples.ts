import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";

/** A shrunk history. Its file is named after the check that it fails, or has failed: `CHECK.txt` or `CHECK.2.txt`. */
export interface Example {
  check: string;
  file: string;
  text: string;
}

function examplesIn(folder: string): Example[] {
  const path = join(import.meta.dirname, folder);
  return globSync("*.txt", { cwd: path })
    .sort()
    .map((file) => ({
      check: file.split(".")[0] ?? "",
      file,
      text: readFileSync(join(path, file), "utf8"),
    }));
}

/** The checks that are expected to fail. Random histories may fail these, and no others. */
export const EXPECTED_FAILURES: Example[] = examplesIn("expected-failures");

/** Histories that once failed, and must pass. */
export const REGRESSIONS: Example[] = examplesIn("regressions");
