import assert from "node:assert/strict";
import { Availability } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DrainNode } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { PathKind, StackRecord } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { write } from "@creel/shared/kind";
import { NODE_PAUSES } from "@creel/shared/kinds/routes";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import type { RequestChecks } from "../../src/control/proposal.ts";
import { procedureLoop } from "../../src/features/base/procedures/workflow.ts";
import { DRAIN } from "../../src/features/operations/drains/steps.ts";
import { loopContext } from "../../src/orchestration/loops/mod.ts";
import { isDrained, noChange } from "../../src/state/store/mod.ts";
import { Cluster, service } from "../stacks/cluster.ts";
import { procedureOf } from "./support.ts";

describe("a drain", () => {
  let cluster: Cluster;
  let nodeId: string;
  beforeEach(() => {
    cluster = new Cluster();
    cluster.up([service("web", "web:1")]);
    nodeId = cluster.running("web")[0]?.nodeId ?? assert.fail();
  });
  const start = (more: Partial<DrainNode>): string =>
    cluster.request("drainNode", DrainNode.fromPartial({ nodeId, timeout: 60_000, ...more })).id;
  const state = (id: string) => ({
    state: procedureOf(cluster, id).state,
    paused: cluster.view.of(NODE_PAUSES).size > 0,
    drained: isDrained(cluster.view.node(nodeId)),
  });

  it("drains load balancer traffic first, and waits for the tasks, across leader changes", () => {
    cluster.lossRate = 0.3;
    const id = start({ balancerWait: 30_000, wait: true });
    cluster.run(29_000);
    assert.deepEqual(state(id), { state: "running", paused: true, drained: false });
    assert.equal(start({ balancerWait: 30_000, wait: true }), id);
    cluster.run(50_000);
    assert.deepEqual(state(id), { state: "succeeded", paused: false, drained: true });
  });

  it("gives the node its traffic back if it is cancelled", () => {
    const id = start({ balancerWait: 30_000 });
    cluster.run(5_000);
    cluster.request("cancelProcedure", id);
    cluster.run(60_000);
    assert.deepEqual(state(id), { state: "failed", paused: false, drained: false });
    assert.throws(() => cluster.request("cancelProcedure", id), /has ended/);
  });

  it("fails if a task outlasts the timeout, or the node is activated", () => {
    for (const { id } of cluster.running("web")) cluster.lingering.add(id);
    const first = start({ wait: true });
    cluster.run(65_000);
    assert.match(procedureOf(cluster, first).message, /is drained, but tasks still run there \(\w+\.\d/);
    const second = start({ wait: true });
    cluster.run(5_000);
    cluster.availability(nodeId, Availability.AVAILABILITY_ACTIVE);
    cluster.run(1_000);
    assert.deepEqual(state(second), { state: "failed", paused: false, drained: false });
  });

  it("keeps a retiring node in the cluster if its service cannot be rescheduled", () => {
    const others = cluster.view.nodes().filter(({ id }) => id !== nodeId);
    for (const { id } of others) cluster.availability(id, Availability.AVAILABILITY_PAUSE);
    const id = start({ retire: true, successorId: others[0]?.id });
    cluster.run(120_000);
    assert.match(procedureOf(cluster, id).message, /is drained, and stays in the cluster/);
  });

  it("refuses to retire a node on which one of several replicas has its data directory", () => {
    const container = { mounts: [{ type: "bind", source: "/srv/db", target: "/db" }] };
    const mode = { $case: "replicated", value: { replicas: 3 } } as const;
    cluster.up([service("web", "web:2", { container, mode, task: { placement: { maxReplicas: 1 } } })]);
    const paths = [{ path: "./db", nodePath: "/srv/db", kind: PathKind.PATH_KIND_DATA }];
    cluster.apply(write([STACK_RECORDS.put(StackRecord.fromPartial({ id: "s", paths }))]));
    cluster.run(1_000);
    const successorId = cluster.view.nodes().find(({ id }) => id !== nodeId)?.id;
    assert.throws(
      () => start({ retire: true, successorId }),
      /cannot be retired: .* its data is in \/srv\/db .* --reset-path \.\/db/,
    );
  });

  describe("of a retiring node with a kept copy", () => {
    function keep(fields: object): void {
      const copy = {
        id: "k1",
        nodeId,
        originals: ["data"],
        reason: "emptied" as const,
        standby: {},
        ...fields,
      };
      cluster.apply(write([KEPT_COPIES.put(KeptCopy.fromPartial(copy))]));
    }
    const retire = (more: Partial<DrainNode> = {}): string =>
      start({ retire: true, successorId: cluster.view.nodes().find(({ id }) => id !== nodeId)?.id, ...more });
    const directory = { name: "/srv/data", standby: undefined };

    for (const fields of [
      {},
      { isAccepted: true },
      ...["left", "replaced"].map((reason) => ({ reason, ...directory })),
    ])
      it(`is refused if the copy has ${JSON.stringify(fields)}, unless it may stay`, () => {
        keep(fields);
        assert.throws(retire, /cannot be retired: .*\(k1 of data.*kept --remove.*--leave-kept-copies/);
        assert.equal(procedureOf(cluster, retire({ leaveKeptCopies: true })).state, "running");
      });

    for (const fields of [{ ancestor: { number: 1 } }, { isObsolete: true }, { nodeId: "another" }])
      it(`begins if the copy has ${JSON.stringify(fields)}`, () => {
        keep(fields);
        assert.equal(procedureOf(cluster, retire()).state, "running");
      });

    const MEANWHILE = [
      ["replaced", false, /stays in the cluster: its kept copies/],
      ["replaced", true, /^$/],
      ["left", false, /^$/],
    ] as const;
    for (const [reason, leaveKeptCopies, failure] of MEANWHILE)
      it(`decides again before the removal: ${JSON.stringify({ reason, leaveKeptCopies })}`, () => {
        const procedure = procedureOf(cluster, retire({ leaveKeptCopies }));
        cluster.availability(nodeId, Availability.AVAILABILITY_DRAIN);
        keep({ reason, time: cluster.now, ...directory });
        const round = { view: cluster.view, procedure, data: procedure.drain!, now: cluster.now };
        const removal = DRAIN.steps.at(-1);
        assert.ok(removal && "advance" in removal);
        const progress = removal.advance(round, []);
        assert.match(progress.failure ?? "", failure);
        assert.equal(progress.actions?.[0]?.kind?.$case, progress.failure ? undefined : "removeNode");
      });
  });

  it("begins no step that a feature holds", () => {
    const id = start({});
    const dns: RequestChecks = {
      holdStep: ({ step }) => (step === "traffic" ? "waiting for DNS" : undefined),
    };
    const loop = procedureLoop(DRAIN, [dns]);
    for (let round = 0; round < 10; round++)
      cluster.apply(
        ...loop(cluster.view, noChange(0, cluster.now), loopContext(cluster.now, cluster.random)).actions,
      );
    assert.deepEqual([procedureOf(cluster, id).message, state(id).drained], ["waiting for DNS", false]);
    cluster.run(1_000);
    assert.deepEqual(state(id), { state: "succeeded", paused: false, drained: true });
  });
});
