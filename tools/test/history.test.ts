import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../src/root.ts";
import {
  fitsInTime,
  formatHistory,
  type History,
  mayBeStale,
  notPassedIn,
  oldestFirst,
  parseHistory,
  type StageRecord,
  whyNotRecorded,
} from "../src/testing/history.ts";
import { HISTORY_FILE, readHistory } from "../src/testing/history-file.ts";
import { batchesOf } from "../src/testing/run.ts";
import { minutesOf, type Stage, wordsOf } from "../src/testing/stage.ts";

const stage = (name: string, more: Partial<Stage> = {}): Stage => ({ name, area: "a", command: [], ...more });
const namesOf = (stages: Stage[]): string[] => stages.map(({ name }) => name);
const record = (name: string, day: number, more: Partial<StageRecord> = {}): StageRecord => ({
  stage: name,
  result: "passed",
  time: `2020-01-0${day}T00:00:00Z`,
  seconds: 60,
  commit: "aaaa",
  version: "2.0.0",
  programs: "optimized",
  ...more,
});
const historyOf = (...records: StageRecord[]): History => parseHistory(formatHistory(records));

describe("the results of the long tests", () => {
  it("are read as they were written, and a damaged line is an error", () => {
    assert.deepEqual([...historyOf(record("e2e: a, b", 1)).values()], [record("e2e: a, b", 1)]);
    assert.throws(() => parseHistory("<<<<<<< HEAD\n"), /no result of a stage/);
    assert.doesNotThrow(readHistory);
  });

  it("merge in git without a conflict, and the latest of each stage counts", () => {
    const dir = mkdtempSync(join(tmpdir(), "creel-history-"));
    const settings = ["user.name=a", "user.email=a@localhost", "commit.gpgSign=false"].flatMap((each) => [
      "-c",
      each,
    ]);
    const git = (line: string) =>
      execFileSync("git", [...settings, ...line.split(" ")], { cwd: dir, stdio: "pipe" });
    const commit = (...records: StageRecord[]): void => {
      writeFileSync(join(dir, HISTORY_FILE), formatHistory(records));
      git("add .");
      git("commit -m results");
    };
    const failure = record("a", 3, { result: "failed" });
    try {
      mkdirSync(join(dir, "tools"));
      cpSync(join(root, ".gitattributes"), join(dir, ".gitattributes"));
      git("init -b main");
      commit(record("a", 1), record("b", 1));
      git("branch other");
      commit(failure, record("b", 1));
      git("checkout other");
      commit(record("a", 2), record("b", 2));
      git("merge --no-edit main");
      assert.deepEqual(
        parseHistory(readFileSync(join(dir, HISTORY_FILE), "utf8")),
        historyOf(failure, record("b", 2)),
      );
    } finally {
      rmSync(dir, { recursive: true, force: true });
    }
  });

  it("are recorded only for a whole stage that ran tests at one commit", () => {
    const whole = stage("a", { files: ["x", "y"] });
    const run = { stage: whole, passed: 2, failed: 0 };
    const clean = { commit: "aaaa", isClean: true };
    const dirty = { ...clean, isClean: false };
    assert.equal(whyNotRecorded(run, whole, clean, clean), undefined);
    assert.equal(whyNotRecorded({ ...run, passed: 0, failed: 1 }, whole, clean, clean), undefined);
    const refused: [RegExp, Parameters<typeof whyNotRecorded>][] = [
      [/some of its files/, [{ ...run, stage: { ...whole, files: ["x"] } }, whole, clean, clean]],
      [/no test ran/, [{ ...run, passed: 0 }, whole, clean, clean]],
      [/uncommitted/, [run, whole, dirty, clean]],
      [/uncommitted/, [run, whole, clean, dirty]],
      [/changed during/, [run, whole, clean, { ...clean, commit: "bbbb" }]],
    ];
    for (const [reason, args] of refused) assert.match(whyNotRecorded(...args) ?? "", reason);
  });

  it("are recorded for optimized programs only if the run has built them at its commit", () => {
    assert.equal(mayBeStale("optimized", "aaaa", "aaaa"), false);
    assert.equal(mayBeStale("optimized", "aaaa", "bbbb"), true);
    assert.equal(mayBeStale("optimized", undefined, "aaaa"), true);
    assert.equal(mayBeStale("unoptimized", undefined, "aaaa"), false);
  });

  const history = historyOf(
    record("recent", 3),
    record("old", 1, { version: "1.0.0" }),
    record("just failed", 2, { result: "failed", commit: "bbbb" }),
    record("failed", 4, { result: "failed" }),
    record("unoptimized", 5, { programs: "unoptimized" }),
  );
  const stages = [
    stage("new, alone", { alone: true }),
    ...[...history.keys(), "new"].map((name) => stage(name)),
  ];

  it("put first the stages that have gone longest without a pass, and last what has failed at this commit", () => {
    assert.deepEqual(namesOf(oldestFirst(stages, history, "bbbb")), [
      "new",
      "new, alone",
      "failed",
      "unoptimized",
      "old",
      "recent",
      "just failed",
    ]);
  });

  it("let runs of one stage each reach all stages, even if they fail", () => {
    for (const result of ["passed", "failed"] as const) {
      const growing = new Map(history);
      const ran = stages.map(() => {
        const [name = ""] = namesOf(oldestFirst(stages, growing, "cccc"));
        growing.set(name, record(name, 9, { result, commit: "cccc" }));
        return name;
      });
      assert.deepEqual(ran.sort(), namesOf(stages).sort());
    }
  });

  it("let a stage start if its last duration fits the time left, or if it is the first", () => {
    const slow = record("a", 1, { seconds: 600 });
    assert.deepEqual(
      [fitsInTime(slow, 601, false), fitsInTime(slow, 599, false), fitsInTime(slow, 1, true)],
      [true, false, true],
    );
    assert.deepEqual([fitsInTime(undefined, 1, false), fitsInTime(undefined, -1, false)], [true, false]);
  });

  it("say which stages a release lacks", () => {
    assert.deepEqual(notPassedIn("2.0.0", stages, history), [
      "new, alone: never ran",
      "old: last passed in 1.0.0",
      "just failed: failed at bbbb",
      "failed: failed at aaaa",
      "unoptimized: passed only with unoptimized programs",
      "new: never ran",
    ]);
  });
});

describe("--oldest", () => {
  it("keeps the place of a stage that runs alone", () => {
    const stages = [..."abXYc"].map((name) => stage(name, { alone: name < "a" }));
    assert.deepEqual(batchesOf(stages).map(namesOf), [["a", "b"], ["X"], ["Y"], ["c"]]);
  });

  it("takes a time limit, which is no word that selects stages", () => {
    const args = ["--long", "--oldest", "--minutes", "90", "data"];
    assert.deepEqual([minutesOf(args), wordsOf(args), minutesOf(["--long"])], [90, ["data"], Infinity]);
    for (const wrong of [
      "--oldest",
      "--long --minutes 5",
      "--long --oldest --minutes",
      "--long --oldest --minutes 0",
    ])
      assert.throws(() => minutesOf(wrong.split(" ")), /--(oldest|minutes)/);
  });
});
