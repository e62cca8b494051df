import assert from "node:assert/strict";
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { OfferLog, Replay } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { postgres, reconcileStatements, type State } from "../src/volumes/continuous/postgres.ts";
import { assembleWal, selectWalRanges } from "../src/volumes/continuous/replay.ts";
import { WalDirectory } from "../src/volumes/continuous/wal-directory.ts";

const DAY = 86_400_000;
const T = 1_800_000_000_000;
const layout = { system: "1", timeline: 1, segmentBytes: 1024 };
const piece = (id: string, from: number, to: number, until: number) => ({
  id,
  chainId: id[0] ?? "",
  from,
  to,
  sure: to,
  until,
});

describe("continuous backups on a node", () => {
  let dir = "";
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "cw-"));
  });
  afterEach(() => rmSync(dir, { recursive: true }));

  it("a replay selects the WAL ranges up to its target time, and none across a gap", () => {
    const all = [
      piece("a0", 0, 100, T),
      piece("a1", 100, 200, T + DAY),
      piece("a2", 200, 300, T + 2 * DAY),
      piece("a4", 400, 500, T + 3 * DAY),
    ];
    const ids = (time: number, to = 300) =>
      selectWalRanges(all, { chainId: "a", start: 110, end: 120 }, Replay.fromPartial({ time, to })).map(
        ({ id }) => id,
      );
    assert.deepEqual([ids(0), ids(T + 1), ids(T + DAY)], [["a1", "a2"], ["a1"], ["a1", "a2"]]);
    assert.throws(() => ids(0, 500), /WAL is missing/);
  });

  it("a receiver reports only times whose WAL has arrived, and a replay ends at an idle interval", () => {
    const owner = {
      chain: { id: "a", database: "postgres", layout },
      series: "v",
      clusterId: "c",
      writer: "",
    };
    const folder = WalDirectory.create(join(dir, "a"), owner, 1100, "x");
    folder.beginSession();
    const [first = "", second = ""] = [1024, 2048].map((at) => postgres.fileAt(layout, at));
    assert.deepEqual(readdirSync(folder.log), [`${first}.partial`]);
    const record = (seconds: number, committed: number, received: number) =>
      folder.record({ time: T + seconds * 1000, committed, written: committed, received });
    record(1, 1500, 1200);
    assert.equal(folder.state.piece.until, 0);
    record(2, 1500, 1500);
    record(3, 2100, 1600);
    record(9, 2200, 1600);
    assert.deepEqual([folder.state.piece.until, folder.lag], [T + 2000, 6000]);
    record(10, 2200, 2100);
    assert.throws(() => folder.stage(), /ENOENT/);
    writeFileSync(join(folder.log, `${first}.partial`), Buffer.alloc(1024, 1));
    renameSync(join(folder.log, `${first}.partial`), join(folder.log, first));
    writeFileSync(join(folder.log, `${second}.partial`), Buffer.alloc(1024, 2));
    const pieces = [{ ...folder.stage(), id: "p", folder: folder.outgoing }];
    const log = join(dir, "log");
    assert.equal(
      assembleWal(
        postgres,
        layout,
        { base: { chainId: "a", start: 1100, end: 1200 }, time: T + 1500, pieces },
        log,
      ),
      1500,
    );
    assert.deepEqual(
      [readFileSync(join(log, first)).indexOf(0), existsSync(join(log, second))],
      [1500 - 1024, false],
    );
  });

  it("PostgreSQL's WAL limit is set before the slot is created, and a chain's lost slot is not recreated", () => {
    const unset = (value: string) => ({ value, isFixed: false });
    const changes = (slots: State["slots"], request = {}, more = {}, free = 2 ** 32) =>
      reconcileStatements(
        {
          position: "1/0",
          limit: unset("100"),
          standbys: unset(""),
          slots,
          lostSlots: [] as string[],
          ...more,
        } as State,
        OfferLog.fromPartial({ of: { chain: { id: "a", layout } }, ...request }),
        free,
      ).join("; ");
    assert.match(
      changes({ creel_log_b: "0/1" }, { of: { chain: { id: "a" } } }, { limit: unset("-1") }),
      /max_slot_wal_keep_size = '1024MB'.*reload.*drop.*_b'.*create.*_a'/,
    );
    assert.equal(changes({}), "");
    assert.match(changes({ creel_log_a: null }), /drop.*create/);
    assert.match(
      changes({ creel_log_a: "0/10" }, { stored: 255 }, { lostSlots: ["creel_log_a"] }),
      /^select pg_drop.*_a'\); select pg_create.*_a', true\)$/,
    );
    assert.match(changes({ creel_log_a: "0/10" }, { stored: 255 }), /advance\('creel_log_a', '0\/FF'\)$/);
    assert.match(
      changes({ creel_log_a: "0/10" }, { stored: 255 }, {}, 2 ** 20),
      /advance\('creel_log_a', '1\/0'\)$/,
    );
    assert.match(
      changes({ creel_log_a: "0/10" }, { end: true }, { standbys: unset("creel_receiver") }),
      /reset synchronous.*drop/,
    );
    assert.equal(changes({}, {}, { standbys: unset("mine") }), "");
  });
});
