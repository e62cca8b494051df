import assert from "node:assert/strict";
import { notes } from "../../acceptance/apps/notes.ts";
import { drawSteps, eventsFor, parseSteps, stepName } from "../../acceptance/events/table.ts";
import {
  type Alert,
  changes,
  failedVisits,
  falseAlarms,
  lossWindows,
  lostWrites,
  staleAlerts,
  steadyGrowth,
  unreportedOutages,
  type Visit,
  wrongVersions,
} from "../../acceptance/invariants.ts";
import { type Finding, type KnownFailure, knownAs } from "../../acceptance/known-failures.ts";

const visit = (second: number, more: Partial<Visit> = {}): Visit => ({ began: second * 1000, ...more });
const problem = { ID: "a", Kind: "site-failing", Summary: "down" };
const alert = (second: number, State: Alert["State"] = "firing"): Alert => ({
  ...problem,
  at: second * 1000,
  State,
});

describe("the acceptance suite's invariants", () => {
  it("allow visitors only the declared errors", () => {
    const visits = [visit(0), visit(1, { error: "502" }), visit(2, { error: "logged out" })];
    assert.equal(failedVisits(visits, []).length, 2);
    assert.deepEqual(failedVisits(visits, [{ reason: "", only: /logged/ }]), ["502 (1 of 3 visits)"]);
    assert.deepEqual(failedVisits(visits, [{ reason: "" }]), []);
  });

  it("require the requested version, except during a deployment", () => {
    const visits = [undefined, 1, 2].map((expected) => visit(0, { version: 1, expected }));
    assert.deepEqual(wrongVersions(visits), ["version 1 served instead of 2 (1 of 3 visits)"]);
  });

  it("take a loss window from the last point that a restore claims", () => {
    const backup = "backup 4f2a91c0 of 1970-01-01T00:00:10Z, made on node1 by this cluster";
    const output = `Restoring a and b from ${backup}, with its WAL up to 1970-01-01T00:00:20Z\nRestoring c from ${backup}`;
    assert.deepEqual(
      lossWindows(output, 0).map(({ volume, from }) => `${volume} ${from}`),
      ["a 20000", "b 20000", "c 10000"],
    );
    assert.deepEqual(lossWindows("No service has lost a volume.", 0), []);
  });

  it("excuse a lost write only within a window of its volume", () => {
    const writes = [1, 5, 15, 25].map((sent) => ({ token: `t${sent}`, sent, acknowledged: sent + 1 }));
    const lost = (volume: string): string[] =>
      lostWrites(writes, volume, ["t1"], [{ volume: "a", from: 10, to: 20 }]).map(({ token }) => token);
    assert.deepEqual(lost("a"), ["t5", "t25"]);
    assert.deepEqual(lost("b"), ["t5", "t15", "t25"]);
  });

  it("require status and an alert after 90 s of failures", () => {
    const outage = [0, 50, 100].map((second) => visit(second, { error: "500" }));
    const [quiet, loud] = [[{ at: 95_000, problems: [] }], [{ at: 95_000, problems: [problem] }]];
    assert.deepEqual(unreportedOutages(outage, loud, [alert(70)]), []);
    assert.match(unreportedOutages(outage, quiet, [alert(70)]).join(), /all is well$/);
    for (const alerts of [[], [alert(99)], [alert(10), alert(20, "resolved")]])
      assert.match(unreportedOutages(outage, loud, alerts).join(), /no alert/);
    for (const i of [0, 1, 2])
      assert.deepEqual(unreportedOutages(outage.with(i, visit(50 * i)), quiet, []), []);
  });

  it("count a visit that hangs as an outage, until it ends", () => {
    const visits = [{ began: 0, ended: 110_000, error: "slow" }, visit(120)];
    const foundAt = (at: number): number => unreportedOutages(visits, [{ at, problems: [] }], []).length;
    assert.deepEqual([80_000, 100_000, 115_000].map(foundAt), [0, 2, 0]);
  });

  it("find false alarms, but not the late alert of an earlier problem", () => {
    const samples = [{ at: 9000, problems: [problem] }];
    assert.deepEqual(falseAlarms(samples, [], 0), ["false alarm site-failing: down"]);
    assert.deepEqual(falseAlarms([], [alert(12)], 10_000), ["false alarm site-failing: down"]);
    assert.deepEqual(falseAlarms(samples, [alert(12)], 10_000), []);
    assert.deepEqual(falseAlarms(samples, [], 0, ["node-down"]), []);
    assert.equal(falseAlarms(samples, [], 0, ["site-failing"]).length, 1);
  });

  it("find an alert that outlasts its problem", () => {
    assert.equal(staleAlerts([], [alert(0)], 120_000).length, 1);
    assert.deepEqual(staleAlerts([{ at: 100_000, problems: [problem] }], [alert(0)], 120_000), []);
    assert.deepEqual(
      staleAlerts([{ at: 100_000, problems: [], pending: [problem.ID] }], [alert(0)], 120_000),
      [],
    );
    assert.deepEqual(staleAlerts([], [alert(0), alert(1, "resolved")], 120_000), []);
    assert.deepEqual(staleAlerts([], [alert(0), alert(1, "resolved"), alert(2)], 120_000), []);
  });

  it("find what was changed, added or removed in production", () => {
    assert.equal(
      changes({ same: "1", changed: "1", removed: "1" }, { same: "1", changed: "2", added: "1" }).length,
      3,
    );
  });

  it("tell a leak from a warm-up, a step and a sawtooth", () => {
    const growth = (mebibytes: (i: number) => number): string[] =>
      steadyGrowth(
        Array.from({ length: 24 }, (_, i) => ({ disk: 0, memory: mebibytes(i) * 2 ** 20, "Raft log": 0 })),
      );
    assert.deepEqual(
      growth((i) => 10 * i),
      ["memory keeps growing: 120, 160, 200 MiB"],
    );
    for (const level of [
      (i: number) => 50 * Math.min(i, 12),
      (i: number) => (i < 18 ? 0 : 500),
      (i: number) => 90 * (i % 3),
    ])
      assert.deepEqual(growth(level), []);
  });
});

describe("a known failure of the acceptance suite", () => {
  const list: KnownFailure[] = [
    {
      subject: "bug",
      apps: ["notes"],
      event: /^reboot$/,
      symptom: ["data", /lacks/],
      consequences: [["visitors", /500/]],
    },
  ];
  const symptom: Finding = { app: "notes", events: ["reboot"], invariant: "data", message: "lacks" };

  it("covers no other application, event, invariant or message", () => {
    assert.equal(knownAs(symptom, [symptom], list), "bug");
    const others: Partial<Finding>[] = [
      { app: "gitea" },
      { events: ["crash"] },
      { invariant: "status" },
      { message: "2 servers" },
    ];
    for (const other of others) assert.equal(knownAs({ ...symptom, ...other }, [symptom], list), undefined);
  });

  it("covers a consequence only together with the symptom", () => {
    const consequence: Finding = { ...symptom, invariant: "visitors", message: "500" };
    assert.equal(knownAs(consequence, [symptom, consequence], list), "bug");
    assert.equal(knownAs(consequence, [consequence], list), undefined);
  });
});

describe("the acceptance suite's sequence of events", () => {
  const events = eventsFor(notes, 3);
  const draw = (seed: number): string => drawSteps(events, seed).take(100).map(stepName).toArray().join();

  it("depends only on the seed, and can be replayed by name", () => {
    assert.equal(draw(1), draw(1));
    assert.notEqual(draw(1), draw(2));
    assert.equal(parseSteps(events, draw(1)).map(stepName).join(), draw(1));
  });

  it("reaches every event but the ten-minute power cut, and overlaps some", () => {
    const all = Array.from({ length: 20 }, (_, seed) => draw(seed)).join();
    const missed = new Set(events.map(({ name }) => name)).symmetricDifference(new Set(all.split(/[,+]/)));
    assert.deepEqual([...missed], ["control:power-cut"]);
    assert.match(all, /release\+backup/);
  });

  it("refuses events that cannot happen", () => {
    assert.throws(() => parseSteps(eventsFor(notes, 1), "drain"), /no event "drain"/);
    assert.throws(() => parseSteps(events, "release,upgrade"), /must be the first/);
  });
});
