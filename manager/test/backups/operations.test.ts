import assert from "node:assert/strict";
import { systemClock } from "@creel/shared";
import type { Operation, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import type { RequestContext } from "../../src/control/proposal.ts";
import { describeVolumes } from "../../src/features/data/backups/describe.ts";
import { restoreOf } from "../../src/features/data/backups/restore.ts";
import { repeatPasses } from "../../src/features/data/volume-operations/move-and-restore.ts";
import { assignOperationIds, backupsOf, moveOf } from "../../src/features/volume-inventory/operations.ts";
import { createdOn } from "../../src/state/locations/mod.ts";
import { occupiesNode } from "../../src/state/store/mod.ts";
import { proposalFor } from "../support/requests.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";
import { catalogOf } from "./catalog.ts";

function service(
  sim: Sim,
  name: string,
  sources: string[],
  more: { replicas?: number; constraints?: string[]; spec?: object } = {},
) {
  const mounts = sources.map((source, i) => ({ type: "volume", source, target: `/${i}` }));
  const task = aTaskSpec({
    container: { image: "whoami:1", mounts },
    placement: { constraints: more.constraints },
  });
  sim.service(name, aServiceSpec(name, more.replicas ?? 1, { task, ...more.spec }));
  sim.run(10_000);
}

function cluster(seed = 1): Sim {
  const sim = new Sim(seed);
  sim.cluster();
  sim.nodes("n1", "n2", "n3");
  return sim;
}

const homeOf = (sim: Sim, name: string) =>
  sim.view
    .volume(name)!
    .copies.map(({ nodeId }) => nodeId)
    .join();
const elsewhere = (...used: string[]) => ["n1", "n2", "n3"].find((id) => !used.includes(id))!;
const names = ({ volumes }: Operation) => volumes.map(({ name }) => name);
/** Submits the operation as a request, so that the leader validates it. */
function start(sim: Sim, draft: Operation): void {
  const context = { view: sim.view, clock: { now: () => sim.now } } as RequestContext;
  sim.apply(...proposalFor(write(assignOperationIds(sim.view, [draft], sim.now).writes), context).actions);
}
const current = (sim: Sim) => sim.view.of(OPERATIONS).get("1")!;
const change = (sim: Sim, more: Partial<Operation>) =>
  sim.apply(write([OPERATIONS.put({ ...current(sim), phaseSince: sim.now, ...more })]));
const snapshot = (volume: string, more = {}): RepositorySnapshot => ({
  id: "abc",
  time: 1,
  series: volume,
  volume,
  hostname: "",
  method: "pause",
  clusterId: "c",
  writer: "",
  moment: "",
  bytes: 0,
  ...more,
});

/** Simulates the controller and the target node after the tasks have stopped. */
function install(sim: Sim): void {
  const { toNodeId, volumes } = current(sim);
  sim.setVolumes(toNodeId, names(current(sim)));
  const installed = volumes.map((each) => ({
    ...each,
    toCreatedAt: createdOn(sim.view.node(toNodeId)!, each.name)!,
  }));
  change(sim, { phase: Phase.PHASE_SWITCHING, volumes: installed });
}

describe("a move of volumes", () => {
  it("keeps all tasks off the volumes from stop to switchover, despite lost actions and new tasks", () => {
    const sim = cluster(Number(process.env.CREEL_TEST_SEED));
    service(sim, "db", ["data", "wal"]);
    service(sim, "archiver", ["wal"]);
    const [from, to] = [homeOf(sim, "data"), elsewhere(homeOf(sim, "data"))];
    start(sim, moveOf(sim.view, "data", { toNodeId: to }, sim.now));
    assert.deepEqual(names(current(sim)), ["data", "wal"]);
    sim.lossRate = 0.3;
    sim.onApply = (view) => {
      const { phase } = current(sim);
      const nodes = [...view.records()].filter(occupiesNode).map(({ nodeId }) => nodeId);
      if (phase >= Phase.PHASE_FINISHING && phase <= Phase.PHASE_SWITCHING) assert.deepEqual(nodes, []);
      if (phase > Phase.PHASE_SWITCHING) assert.ok(!nodes.includes(from));
    };
    change(sim, { phase: Phase.PHASE_STOPPING, stoppedAt: sim.now });
    service(sim, "late", ["data"]);
    assert.equal(current(sim).phase, Phase.PHASE_FINISHING);
    assert.match(sim.view.recordsOfService("late")[0]!.err, /volumes data, wal are being moved to host-/);
    install(sim);
    sim.run(20_000);
    assert.equal(current(sim).phase, Phase.PHASE_RELEASING);
    assert.deepEqual([homeOf(sim, "data"), homeOf(sim, "wal")], [to, to]);
    for (const name of ["db", "archiver", "late"]) assert.deepEqual(sim.perNode(name), { [to]: 1 });
  });

  it("lets the tasks start where they were if the new node is lost before the switch", () => {
    const sim = cluster();
    service(sim, "db", ["data"]);
    const [from, to] = [homeOf(sim, "data"), elsewhere(homeOf(sim, "data"))];
    start(sim, moveOf(sim.view, "data", { toNodeId: to }, sim.now));
    change(sim, { phase: Phase.PHASE_STOPPING });
    sim.run(5_000);
    install(sim);
    sim.kill(to);
    sim.run(70_000);
    assert.match(current(sim).message, /is down; the data is unchanged/);
    assert.deepEqual(
      [homeOf(sim, "data"), sim.perNode("db"), current(sim).cleanupNodeIds],
      [from, { [from]: 1 }, [to]],
    );
  });

  it("takes only one replica's volumes, and not to a node with another replica's", () => {
    const sim = cluster();
    service(sim, "each", ["data-{{.Task.Slot}}", "log-{{.Task.Slot}}"], { replicas: 4 });
    service(sim, "same", ["shared"], { replicas: 2 });
    assert.deepEqual(names(moveOf(sim.view, "data-2", {}, sim.now)), ["data-2", "log-2"]);
    const [a, b] = homeOf(sim, "shared").split(",") as [string, string];
    assert.throws(() => moveOf(sim.view, "shared", {}, sim.now), /choose one with --from/);
    assert.throws(
      () => moveOf(sim.view, "shared", { from: a, toNodeId: b }, sim.now),
      /with the data of other tasks/,
    );
    assert.equal(moveOf(sim.view, "shared", { from: a }, sim.now).toNodeId, elsewhere(a, b));
  });

  it("is rejected for an unsuitable node, for a global service, and during another move", () => {
    const sim = cluster();
    service(sim, "pinned", ["data"], { constraints: ["node.id!=n3"] });
    service(sim, "agent", ["state"], { spec: { mode: { $case: "global", value: {} } } });
    assert.throws(
      () => moveOf(sim.view, "data", { toNodeId: "n3" }, sim.now),
      /service pinned could not run on host-n3/,
    );
    assert.throws(() => moveOf(sim.view, "state", { from: "n1" }, sim.now), /a global service uses it there/);
    const before = sim.view;
    const move = moveOf(before, "data", {}, sim.now);
    start(sim, move);
    assert.throws(() => moveOf(sim.view, "data", {}, sim.now), /is being moved/);
    assert.equal(
      sim.apply(write(assignOperationIds(before, [move], sim.now).writes)).refusals[0]?.code,
      "out_of_sequence",
    );
  });
});

describe("backups and restores", () => {
  it("include the volumes of services, unless a label says otherwise", () => {
    const sim = cluster();
    service(sim, "db", ["data"]);
    service(sim, "cache", ["cache"], { spec: { labels: { "creel.backup": "false" } } });
    sim.setVolumes("n1", [...sim.view.node("n1")!.description!.volumes, "stray"]);
    assert.deepEqual(
      backupsOf(sim.view, []).map((each) => `${each.kind} ${names(each)}`),
      ["backup data", "backup ", "prune "],
    );
    assert.deepEqual(
      describeVolumes(sim.view).map(({ Name, Services }) => `${Name} ${Services}`),
      ["cache cache", "data db", "stray "],
    );
  });

  it("bring the volumes of a lost node's service to one other node", () => {
    const sim = cluster();
    service(sim, "db", ["data", "wal"]);
    const lost = homeOf(sim, "data");
    sim.kill(lost);
    sim.run(5_000);
    const snapshots = [snapshot("data"), snapshot("wal")];
    start(sim, restoreOf(sim.view, { Volume: "data", Only: true }, catalogOf(sim, snapshots), sim.now));
    const { toNodeId } = current(sim);
    assert.notEqual(toNodeId, lost);
    assert.equal(
      restoreOf(sim.view, { Volume: "wal", Only: true }, catalogOf(sim, snapshots), sim.now).toNodeId,
      toNodeId,
    );
    assert.throws(
      () =>
        start(
          sim,
          restoreOf(
            sim.view,
            { Volume: "wal", Only: true, Node: elsewhere(lost, toNodeId) },
            catalogOf(sim, snapshots),
            sim.now,
          ),
        ),
      /also need data/,
    );
  });

  it("take the last snapshot of this cluster, and none of another volume", () => {
    const sim = cluster();
    service(sim, "db", ["data"]);
    const snapshots = [
      snapshot("data", { id: "a1" }),
      snapshot("data", { id: "b2", clusterId: "staging" }),
      snapshot("other", { id: "c3" }),
    ];
    const chosen = (Snapshot?: string) =>
      restoreOf(sim.view, { Volume: "data", Snapshot }, catalogOf(sim, snapshots), sim.now).snapshot!.id;
    assert.deepEqual([chosen(), chosen("b")], ["a1", "b2"]);
    assert.throws(() => chosen("c3"), /volume data has no backup c3/);
  });
});

describe("copy passes", () => {
  it("continue while they get shorter, even if the clock is set back", async () => {
    const durations = [60_000, 10_000, 1_000];
    let time = 0;
    const clock = { ...systemClock, now: () => (time > 0 ? time - 3_600_000 : 0), monotonic: () => time };
    await repeatPasses(clock, async () => {
      time += durations.shift() ?? 0;
    });
    assert.deepEqual(durations, []);
  });
});
