// Reads and writes the committed results of the long tier.
import { spawnSync } from "node:child_process";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../root.ts";
import { currentCommit } from "../setup/checkout.mjs";
import {
  type Checkout,
  formatHistory,
  type History,
  mayBeStale,
  parseHistory,
  type StageRecord,
  whyNotRecorded,
} from "./history.ts";
import type { StageResult } from "./run.ts";
import { stagesOf } from "./stages.ts";

export const HISTORY_FILE = "tools/test-results.tsv";

/** Exits if the file is missing or damaged. */
export function readHistory(): History {
  try {
    return parseHistory(readFileSync(join(root, HISTORY_FILE), "utf8"));
  } catch (error) {
    console.error(`creel: cannot read ${HISTORY_FILE}: ${(error as Error).message}`);
    process.exit(2);
  }
}

/** The checkout's state. Outside a git repository, it counts as not clean. */
export function currentCheckout(): Checkout {
  const args = ["--no-optional-locks", "status", "--porcelain", "--", ".", `:!${HISTORY_FILE}`];
  const { status, stdout } = spawnSync("git", args, { cwd: root, encoding: "utf8" });
  return { commit: currentCommit(), isClean: status === 0 && stdout === "" };
}

/** Detects the build by file size, since setup links or copies the programs from cargo's folder. */
function programsInUse(): StageRecord["programs"] {
  const [used, optimized] = ["build/native", "target/release"].map(
    (dir) => statSync(join(root, dir, "creel-engine"), { throwIfNoEntry: false })?.size,
  );
  return used !== undefined && used === optimized ? "optimized" : "unoptimized";
}

/** Records each stage as it ends, so that an interrupted run loses nothing. Create it before the first stage starts. */
export class Recorder {
  readonly #start: Checkout = currentCheckout();
  readonly #stages = new Map(stagesOf("long").map((stage) => [stage.name, stage]));

  /** Returns the reason if the run is not recorded. */
  record(run: StageResult): string | undefined {
    const { name } = run.stage;
    const reason = whyNotRecorded(run, this.#stages.get(name), this.#start, currentCheckout());
    if (reason) return reason;
    const programs = programsInUse();
    if (mayBeStale(programs, process.env.CREEL_TEST_BUILT_COMMIT, this.#start.commit))
      return "the programs may be those of another commit: use npm run test:long";
    const history = readHistory().set(name, {
      stage: name,
      result: run.failed === 0 ? "passed" : "failed",
      time: new Date().toISOString().replace(/\.\d+/, ""),
      seconds: run.seconds,
      commit: this.#start.commit,
      version: JSON.parse(readFileSync(join(root, "package.json"), "utf8")).version,
      programs,
    });
    const current = [...history.values()].filter(({ stage }) => this.#stages.has(stage));
    writeFileSync(join(root, HISTORY_FILE), formatHistory(current));
    return undefined;
  }
}
