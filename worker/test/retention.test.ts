import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import { RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { recoveryWindowsOf } from "@creel/shared/recovery-windows";
import { expiredSnapshots, unfinishedSnapshots } from "../src/volumes/expired-snapshots.ts";
import { BACKUP, CONFIRMATION, DRAFT, type ResticSnapshot } from "../src/volumes/repository.ts";
import { retainRecoveryWindows, type StoredWalRange } from "../src/volumes/wal-ranges.ts";

const DAY = 86_400_000;
const idsOf = (all: { id: string }[]): string => all.map(({ id }) => id).join(" ");

describe("the retention of backups", () => {
  const snapshot = (id: string, series: string, tags: string[], writer = "us"): ResticSnapshot => ({
    id,
    time: "2027-01-01T00:00:00Z",
    hostname: `${series}~${writer}`,
    tags: [...tags, `writer=${writer}`],
  });
  const repository = [
    snapshot("db1", "db", [BACKUP]),
    snapshot("db2", "db", [BACKUP]),
    snapshot("files1", "files", [BACKUP]),
    snapshot("left", "left", [BACKUP, "moment=m"]),
    snapshot("right", "right", [BACKUP, "moment=m"]),
    snapshot("confirmation", "group", [CONFIRMATION, "moment=m", "bytes-left=1", "bytes-right=1"]),
    snapshot("unconfirmed", "left", [BACKUP, "moment=n"]),
    snapshot("draft", "db", [DRAFT]),
    snapshot("theirs", "db", [BACKUP], "them"),
    snapshot("their-draft", "db", [DRAFT], "them"),
    snapshot("their-unconfirmed", "left", [BACKUP, "moment=o"], "them"),
  ];

  const table: [string, { old: string[]; bases?: string[]; spared?: string[] }, string][] = [
    ["removes nothing that the policy keeps", { old: [] }, ""],
    ["removes exactly the backups outside the policy", { old: ["db1", "files1"] }, "db1 files1"],
    ["keeps the base backup of a recovery window", { old: ["db1", "files1"], bases: ["db1"] }, "files1"],
    ["keeps all backups of a spared series", { old: ["db1", "files1"], spared: ["files"] }, "db1"],
    ["keeps a whole consistency group while one member is kept", { old: ["left"] }, ""],
    ["keeps a whole consistency group for a spared member", { old: ["left", "right"], spared: ["left"] }, ""],
    [
      "removes a consistency group with its confirmation",
      { old: ["left", "right"] },
      "left right confirmation",
    ],
    ["keeps the backups of another cluster with the same id", { old: ["theirs"] }, ""],
  ];
  for (const [title, { old, bases, spared = [] }, expired] of table)
    it(title, () => {
      const verdict = { old: new Set(old), bases: new Set(bases), spared };
      assert.equal(idsOf(expiredSnapshots(repository, "us", verdict)), expired);
    });

  // each backup as ORIGIN, or ORIGIN/LINE
  const LINES: [title: string, backups: string, expired: string][] = [
    ["keeps the last backup of a deleted volume beside those of a new one of its name", "1 1 2 2", "0 2"],
    ["keeps the last backup from before each restore of older data", "1 1 1/5 1/5 1/7 1/7", "0 2 4"],
    ["applies to backups from before the data had a lineage", "none 0 1 1", "0 1 2"],
    ["applies to a volume whose disk stores no lineage", "1 0 0", "1"],
  ];
  for (const [title, backups, expired] of LINES)
    it(title, () => {
      const all = backups.split(" ").map((each, i) => {
        const [origin, line] = each.split("/");
        const tags = [BACKUP, `generation=${origin}.a.${i}.5`, ...(line ? [`line=${line}`] : [])];
        return snapshot(`${i}`, "db", tags);
      });
      const old = new Set(all.slice(0, -1).map(({ id }) => id));
      assert.equal(idsOf(expiredSnapshots(all, "us", { old, bases: new Set(), spared: [] })), expired);
    });

  it("removes only its own drafts and unconfirmed backups as unfinished", () => {
    assert.equal(idsOf(unfinishedSnapshots(repository, "us")), "unconfirmed draft");
  });
});

/** A base backup of the chain that the first letter of its id names. */
const base = (id: string, day: number, start: number, end = start + 1): RepositorySnapshot =>
  RepositorySnapshot.fromPartial({ id, series: "db", time: day * DAY, base: { chainId: id[0], start, end } });
const wal = (id: string, from: number, to: number, day: number): StoredWalRange => ({
  id,
  chainId: id[0] ?? "",
  from,
  to,
  sure: to,
  until: day * DAY,
});

describe("a recovery window", () => {
  it("joins adjacent and overlapping WAL in any order, and ends at a gap", () => {
    const bases = [base("a3", 8, 400), base("a2", 3, 150), base("a1", 1, 0)];
    const ranges = [wal("a", 400, 500, 9), wal("a", 0, 100, 2), wal("b", 50, 900, 7), wal("a", 100, 300, 6)];
    const windows = recoveryWindowsOf(bases, [...ranges, wal("a", 120, 200, 4)]);
    assert.deepEqual(
      windows.map(({ from, until, bases, log }) => [from / DAY, until / DAY, idsOf(bases), log.sure]),
      [
        [1, 6, "a1 a2", 300],
        [8, 9, "a3", 500],
      ],
    );
  });

  it("needs a base backup whose WAL is complete", () => {
    const ordinary = RepositorySnapshot.fromPartial({ id: "ordinary", series: "db" });
    const bases = [base("a-early", 1, 99, 150), base("a-fits", 2, 100, 200), base("a-late", 3, 150, 201)];
    const [window] = recoveryWindowsOf([ordinary, ...bases, base("b", 2, 150)], [wal("a", 100, 200, 4)]);
    assert.equal(idsOf(window?.bases ?? []), "a-fits");
  });
});

describe("the retention of WAL", () => {
  const TODAY = 30;
  const retain = (
    bases: RepositorySnapshot[],
    ranges: StoredWalRange[],
    last: number,
    daily: number,
    spared: string[] = [],
  ) =>
    retainRecoveryWindows(bases, ranges, {
      keep: { last, daily, weekly: 0, monthly: 0 },
      spared,
      now: TODAY * DAY,
    });

  it("keeps each recovery window intact for the configured days", () => {
    const snapshots = [
      base("o1", 11, 0),
      base("a1", 12, 0),
      base("a2", 22, 150),
      base("a3", 24, 250),
      base("b1", 26, 0),
    ];
    const ranges = [
      wal("o0", 0, 50, 12),
      wal("a0", 0, 100, 19),
      wal("a1", 100, 200, 23),
      wal("a2", 200, 300, 25),
      wal("b0", 0, 10, 30),
      wal("n0", 0, 10, 30),
      wal("x0", 0, 10, 11),
    ];
    const kept = (last: number, daily: number, spared?: string[]): string => {
      const { bases, expired } = retain(snapshots, ranges, last, daily, spared);
      return `${[...bases].join(" ")} without ${idsOf(expired)}`;
    };
    assert.equal(kept(1, 7), "a2 b1 without o0 a0 x0");
    assert.equal(kept(1, 0), "b1 without o0 a0 a1 a2 x0");
    assert.equal(kept(2, 0), "a3 b1 without o0 a0 a1 x0");
    assert.equal(kept(1, 0, ["db"]), "o1 a1 b1 without x0");
  });

  const pending: [string, number[], number, boolean][] = [
    ["as old as the daily backups", [23], 7, true],
    ["older than the daily backups", [22], 7, false],
    ["partly recent", [2, 29], 7, true],
    ["of today, without daily backups", [29.5], 0, true],
    ["of unknown age", [0], 7, true],
  ];
  for (const [title, days, daily, isKept] of pending)
    it(`${isKept ? "keeps" : "removes"} WAL without a base backup that is ${title}`, () => {
      const ranges = days.map((day, i) => wal(`a${i}`, i, i + 1, day));
      assert.deepEqual(retain([], ranges, 1, daily).expired, isKept ? [] : ranges);
    });

  it("keeps the range that ends where the base backup starts", () => {
    const ranges = [wal("a0", 0, 99, 1), wal("a1", 99, 100, 2), wal("a2", 100, 200, TODAY)];
    assert.equal(idsOf(retain([base("a", 3, 100)], ranges, 1, 7).expired), "a0");
  });

  it("keeps the WAL of the last backups, even if it has no commit since", () => {
    const { bases, expired } = retain([base("a1", 1, 0), base("a2", 5, 50)], [wal("a", 0, 100, 2)], 1, 7);
    assert.deepEqual([[...bases], expired], [["a2"], []]);
  });

  it(`leaves every point of the retention period restorable (CREEL_TEST_SEED=${process.env.CREEL_TEST_SEED})`, () => {
    const random = seededRandom(Number(process.env.CREEL_TEST_SEED));
    const below = (limit: number): number => Math.floor(random.next() * limit);
    for (let round = 0; round < 300; round++) {
      // The WAL position is 100 times the day. Some days lose their WAL, and on some a new chain begins.
      const [bases, ranges]: [RepositorySnapshot[], StoredWalRange[]] = [[], []];
      for (let day = 10, chain = 10; day < TODAY; day++) {
        if (below(8) === 0) chain++;
        const id = `${chain.toString(36)}${day}`;
        if (below(3) === 0) bases.push(base(id, day, 100 * day + 1));
        if (below(8) > 0) ranges.push(wal(id, 100 * day, 100 * (day + 1), day + 1));
      }
      const restorableDays = (backups: RepositorySnapshot[], log: StoredWalRange[], since: number) =>
        Array.from({ length: TODAY + 1 - since }, (_, i) => since + i).filter((day) =>
          backups.some(({ id, time }) => {
            const needed = Array.from({ length: Math.max(day - time / DAY, 1) }, (_, i) => time / DAY + i);
            return time <= day * DAY && needed.every((each) => log.some((r) => r.id === `${id[0]}${each}`));
          }),
        );
      const [last, daily] = [1 + below(3), below(15)];
      const since = Math.min(TODAY - daily, (bases.slice(-last)[0]?.time ?? Infinity) / DAY);
      const result = retain(bases, ranges, last, daily);
      const keptBases = bases.filter(({ id, time }) => result.bases.has(id) || time >= since * DAY);
      const keptWal = ranges.filter((range) => !result.expired.includes(range));
      assert.deepEqual(restorableDays(keptBases, keptWal, since), restorableDays(bases, ranges, since));
    }
  });
});
