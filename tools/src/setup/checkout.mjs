import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { fileURLToPath } from "node:url";

/** The checkout. Avoids `import.meta.dirname`, so that an old Node gets as far as the version check. */
export const root = join(fileURLToPath(import.meta.url), "../../../..");

/** The checkout's commit, abbreviated. Empty outside a git repository. */
export const currentCommit = () =>
  spawnSync("git", ["rev-parse", "HEAD"], { cwd: root, encoding: "utf8" }).stdout?.slice(0, 8) ?? "";

/** A failure that the user can fix. It is printed as one sentence, after the output of the program that failed. */
export class SetupError extends Error {
  /** @param {string} message */
  constructor(message, output = "") {
    super(message);
    this.output = output;
  }
}
