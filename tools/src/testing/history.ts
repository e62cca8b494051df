// The latest result of each long-tier stage. The results determine the run order, and which stages a release still
// needs.
import type { Stage } from "./stage.ts";

/** One run of a whole stage, in a checkout without changes. */
export interface StageRecord {
  stage: string;
  result: "passed" | "failed";
  /** When it ended, in ISO 8601. */
  time: string;
  seconds: number;
  commit: string;
  /** The version in package.json. */
  version: string;
  /** The kind of build in build/native. */
  programs: "optimized" | "unoptimized";
}

/** By the stage's name. */
export type History = Map<string, StageRecord>;

const COLUMNS = ["stage", "result", "time", "seconds", "commit", "version", "programs"] as const;
const HEADER = `# ${COLUMNS.join("\t")}`;
const LINE = /^[^\t]+\t(passed|failed)\t\d{4}-[\d-]+T[\d:]+Z\t\d+\t[0-9a-f]+\t\S+\t(un)?optimized$/;

/** Git merges the file by keeping the lines of both sides, so a stage may have several. The latest counts. */
export function parseHistory(text: string): History {
  const records = text
    .split(/\r?\n/)
    .filter((line) => line !== "" && !line.startsWith("#"))
    .map((line) => {
      if (!LINE.test(line)) throw new Error(`this is no result of a stage: ${line}`);
      const fields = Object.fromEntries(line.split("\t").map((value, i) => [COLUMNS[i], value]));
      return { ...fields, seconds: Number(fields.seconds) } as StageRecord;
    });
  return new Map(
    records.sort((a, b) => a.time.localeCompare(b.time)).map((record) => [record.stage, record]),
  );
}

/** One line for each stage, sorted by name. */
export function formatHistory(records: StageRecord[]): string {
  const lines = records.map((record) => COLUMNS.map((name) => record[name]).join("\t"));
  return `${[HEADER, ...lines.sort()].join("\n")}\n`;
}

/** A checkout's commit, and whether it has no other changes than the results. */
export interface Checkout {
  commit: string;
  isClean: boolean;
}

/**
 * Why a run is not a valid result for its stage and commit; undefined if it is. `whole` is the stage with all its
 * files.
 */
export function whyNotRecorded(
  run: { stage: Stage; passed: number; failed: number },
  whole: Stage | undefined,
  before: Checkout,
  after: Checkout,
): string | undefined {
  if (whole === undefined || run.stage.files?.length !== whole.files?.length)
    return "only some of its files ran";
  if (run.passed + run.failed === 0) return "no test ran";
  if (!before.isClean || !after.isClean) return "the checkout has uncommitted changes";
  return before.commit === after.commit ? undefined : "the checkout changed during the run";
}

/**
 * A result with optimized programs counts for a release, so they must be built from `commit`. `built` is the commit
 * that setup built them from, which only setup knows.
 */
export const mayBeStale = (
  programs: StageRecord["programs"],
  built: string | undefined,
  commit: string,
): boolean => programs === "optimized" && built !== commit;

/**
 * First the stages that never ran, then those without a pass, then the passes, the oldest first. What has failed at `commit` comes
 * last, so that a resumed run continues with the others.
 */
export function oldestFirst(stages: Stage[], history: History, commit: string): Stage[] {
  const key = ({ name, alone }: Stage): string => {
    const record = history.get(name);
    // Stages that can run side by side stay together.
    if (record === undefined) return alone ? "1" : "0";
    if (record.result === "failed") return `${record.commit === commit ? 4 : 2}${record.time}`;
    return `${record.programs === "optimized" ? 3 : 2}${record.time}`;
  };
  return stages.toSorted((a, b) => key(a).localeCompare(key(b)));
}

/**
 * Whether a stage's last duration fits in `secondsLeft`. The first stage always fits, or a slow one would never
 * run.
 */
export const fitsInTime = (record: StageRecord | undefined, secondsLeft: number, isFirst: boolean): boolean =>
  isFirst || (record?.seconds ?? 0) < secondsLeft;

function whyNotPassed(record: StageRecord | undefined, version: string): string | undefined {
  if (record === undefined) return "never ran";
  if (record.result === "failed") return `failed at ${record.commit}`;
  if (record.version !== version) return `last passed in ${record.version}`;
  return record.programs === "optimized" ? undefined : "passed only with unoptimized programs";
}

/** A line for each stage that has not passed in this version. */
export function notPassedIn(version: string, stages: Stage[], history: History): string[] {
  return stages.flatMap(({ name }) => {
    const reason = whyNotPassed(history.get(name), version);
    return reason ? [`${name}: ${reason}`] : [];
  });
}
