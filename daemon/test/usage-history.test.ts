import assert from "node:assert/strict";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Logger, newId, seededRandom } from "@creel/shared";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { LOAD_COLUMNS, PLOTTED } from "@creel/shared/usage-series";
import { type HistoryOptions, UsageHistory } from "../src/usage/history.ts";

const START = 1_800_000_000_000;
const [MINUTE, HOUR, DAY] = [60, 3_600, 86_400];
const GAP = Number.NaN;

describe("a node's history of usage", () => {
  let dataRoot: string;
  let warnings: string[];
  let opened: UsageHistory[];
  beforeEach(() => {
    dataRoot = mkdtempSync(join(tmpdir(), "creel-history-"));
    [warnings, opened] = [[], []];
  });
  afterEach(async () => {
    for (const history of opened) await history.save();
    removeTreeSync(dataRoot);
  });

  /** Times are seconds since `START`. */
  const at = (seconds: number) => START + seconds * 1000;
  const path = (name: string) => join(dataRoot, "metrics", name);
  function open(seconds = 0, options: Partial<HistoryOptions> = {}): UsageHistory {
    const logger = { warn: (_: unknown, text: string) => warnings.push(text) } as unknown as Logger;
    const history = new UsageHistory(
      { dataRoot, name: "usage", columns: PLOTTED, absent: 0, logger, ...options },
      at(seconds),
    );
    opened.push(history);
    return history;
  }
  const add = (history: UsageHistory, from: number, to: number, cpus: Record<string, number>) =>
    history.add(
      at(from),
      at(to),
      Object.entries(cpus).map(([series, CPU]) => [series, { CPU }]),
    );
  const cpu = async (history: UsageHistory, series: string[], step: number, count: number, seconds: number) =>
    (await history.read({ series, step, count }, at(seconds))).columns.CPU?.values;
  /** Records the number of each hour as the usage of `a`. */
  async function recordHours(history: UsageHistory, from: number, to: number): Promise<void> {
    for (let hour = from; hour < to; hour++) {
      add(history, hour * HOUR, (hour + 1) * HOUR, { a: hour });
      await history.save();
    }
  }
  const hours = (from: number, to: number) =>
    Array.from({ length: (to - from) * 6 }, (_, i) => from + Math.floor(i / 6));

  it("has the mean of each step, the sum of several series, and gaps", async () => {
    const history = open();
    add(history, 0, 45, { a: 1 });
    add(history, 45, 60, { a: 5 });
    add(history, 50, 60, { b: 10 });
    assert.deepEqual(await cpu(history, ["a"], 60, 2, 61), [GAP, 2]);
    assert.deepEqual(await cpu(history, ["a", "b"], 5, 5, 66), [1, 5, 15, 15, GAP]);
    assert.equal(await cpu(history, ["a"], 7, 5, 66), undefined);
  });

  it("drops old values and, at the series limit, only stale series", async () => {
    const history = open();
    add(history, 0, 60, { a: 1 });
    assert.equal(await cpu(history, ["a"], 60, 360, 7 * HOUR), undefined);
    assert.equal((await cpu(history, ["a"], 60, 1e9, 60))?.length, 360);
    for (let i = 0; i < 250; i++) add(history, 0, 60, { [`s${i}`]: 1 });
    assert.deepEqual(await cpu(history, ["a"], 60, 1, 60), [1]);
    assert.equal(await cpu(history, ["s249"], 60, 1, 60), undefined);
    await history.save();
    add(history, HOUR - 60, HOUR, { late: 1 });
    assert.equal(await cpu(history, ["a"], 60, 1, 60), undefined);
    assert.deepEqual(await cpu(history, ["late"], 60, 1, HOUR), [1]);
    assert.deepEqual(await cpu(history, ["a"], 600, 1, 600), [1]);
  });

  it("keeps the last week through a restart, in every resolution", async () => {
    await recordHours(open(), 0, 200);
    const now = 200 * HOUR;
    const history = open(now);
    assert.deepEqual(await cpu(history, ["a"], 600, 1e9, now), hours(32, 200));
    assert.deepEqual((await cpu(history, ["a"], 60, 61, now))?.slice(0, 2), [198, 199]);
    assert.deepEqual(await cpu(history, ["a"], 5, 180, now), Array(180).fill(199));
    assert.equal(await cpu(open(now + 8 * DAY), ["a"], 600, 1e9, now + 8 * DAY), undefined);
    assert.deepEqual(warnings, []);
  });

  it("saves by itself, and completes a step that a crash has interrupted", async () => {
    add(open(), 0, 4 * MINUTE, { a: 1 });
    while (!(await cpu(open(5 * MINUTE), ["a"], 60, 5, 5 * MINUTE)));
    const history = open(6 * MINUTE);
    add(history, 6 * MINUTE, 10 * MINUTE, { a: 3 });
    await history.save();
    assert.deepEqual(await cpu(open(DAY), ["a"], 600, 1, 10 * MINUTE), [2]);
  });

  it("counts a service only for the part of a step in which it ran on the node", async () => {
    const history = open();
    add(history, 0, 5 * MINUTE, { machine: 1, a: 4 });
    add(history, 5 * MINUTE, 10 * MINUTE, { machine: 1 });
    assert.deepEqual(await cpu(history, ["a"], 600, 1, 10 * MINUTE), [2]);
  });

  it("takes less than 50 MB with the most services, however many come and go", async function () {
    this.timeout(300_000);
    const random = seededRandom(1);
    const histories = [open(), open(0, { name: "load", columns: LOAD_COLUMNS, absent: GAP })];
    const ids = Array.from({ length: 300 }, () => newId(random));
    // The files are rings, so this reaches their last slots, and begins a second round.
    const weekEnd = (1_009 - ((START / 600_000) % 1_009)) * 600;
    for (const end of [weekEnd, weekEnd + 4 * HOUR, weekEnd + 8 * HOUR, weekEnd + 1_009 * 600]) {
      ids.splice(200, 100, ...Array.from({ length: 100 }, () => newId(random)));
      for (const history of histories) {
        history.add(
          at(end - 4 * HOUR),
          at(end),
          ids.map((id) => [id, { CPU: 1, Replicas: 1 }]),
        );
        await history.save();
      }
    }
    const sizes = readdirSync(path("")).map((name) => statSync(path(name)).size);
    const total = sizes.reduce((a, b) => a + b);
    assert.ok(sizes.length === 4 && total > 38e6 && total < 50e6, `${sizes}`);
    const now = weekEnd + 8 * HOUR;
    assert.deepEqual(await cpu(open(now + DAY), ids.slice(0, 200), 600, 2, now), [200, 200]);
    assert.deepEqual(warnings, []);
  });

  it("loses only the damaged steps of a file", async () => {
    await recordHours(open(), 0, 24);
    const data = readFileSync(path("usage-600s"));
    const row = data.indexOf("\x01a", 0, "latin1");
    data.writeUInt8(data.readUInt8(row + 3) ^ 1, row + 3);
    writeFileSync(path("usage-600s"), data);
    const values = (await cpu(open(2 * DAY), ["a"], 600, 144, DAY)) ?? [];
    const lost = values.findIndex(Number.isNaN);
    assert.notEqual(lost, -1);
    assert.deepEqual(values, hours(0, 24).with(lost, GAP));
  });

  const damages: Record<string, (file: string) => void> = {
    "cut off": (file) => truncateSync(file, 7),
    overwritten: (file) => writeFileSync(file, Buffer.alloc(statSync(file).size, "garbage\xff", "latin1")),
    deleted: () => removeTreeSync(path("")),
  };
  for (const [name, damage] of Object.entries(damages))
    it(`starts over with files that were ${name}`, async () => {
      await recordHours(open(), 0, 2);
      for (const file of readdirSync(path(""))) damage(path(file));
      await recordHours(open(2 * HOUR), 2, 3);
      assert.deepEqual(await cpu(open(DAY), ["a"], 600, 7, 3 * HOUR), [GAP, ...hours(2, 3)]);
    });

  it("answers from memory while the disk is full, warns once, and catches up", async function () {
    if (process.platform !== "linux") this.skip();
    mkdirSync(path(""));
    symlinkSync("/dev/full", path("usage-600s"));
    const history = open();
    await recordHours(history, 0, 3);
    assert.deepEqual(await cpu(history, ["a"], 600, 18, 3 * HOUR), hours(0, 3));
    assert.deepEqual(warnings, ["cannot save the history of metrics"]);
    rmSync(path("usage-600s"));
    await recordHours(history, 3, 4);
    assert.deepEqual(await cpu(open(DAY), ["a"], 600, 24, 4 * HOUR), hours(0, 4));
  });

  it("works without files that it cannot read", async () => {
    for (const name of ["usage-60s", "usage-600s"]) mkdirSync(path(name), { recursive: true });
    const history = open();
    await recordHours(history, 0, 1);
    assert.deepEqual(await cpu(history, ["a"], 600, 6, HOUR), hours(0, 1));
    assert.ok(warnings.includes("cannot read the history of metrics"));
  });

  it("keeps the week when the node boots with a wrong clock", async () => {
    await recordHours(open(), 0, 24);
    const wrong = open(400 * DAY);
    add(wrong, 400 * DAY, 400 * DAY + MINUTE, { a: 99 });
    await wrong.save();
    const values = (await cpu(open(2 * DAY), ["a"], 600, 144, DAY)) ?? [];
    assert.ok(values.filter((value, i) => value === hours(0, 24)[i]).length >= 143 && !values.includes(99));
  });

  it("ignores a series whose name is no id", async () => {
    const history = open();
    add(history, 0, 600, { ["x".repeat(70_000)]: 1, a: 2 });
    await history.save();
    assert.deepEqual([await cpu(open(DAY), ["a"], 600, 1, 600), warnings], [[2], []]);
  });
});
