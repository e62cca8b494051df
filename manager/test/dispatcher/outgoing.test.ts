import assert from "node:assert/strict";
import { Snapshot } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Recovery } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_CONFIG_ID } from "@creel/shared/kinds/backups";
import { FEATURES } from "../../src/all-features.ts";
import { AssignmentTracker } from "../../src/dispatcher/assignments.ts";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { type RestoredCluster, stateOfOnlyManager } from "../../src/startup/restored-cluster.ts";
import { Store } from "../../src/state/store/mod.ts";
import { encodeSnapshot } from "../../src/state/store/snapshot.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aServiceSpec, aTaskSpec, putNetwork } from "../support/specs.ts";

/** Restores a 0.7.0 cluster with one running task, and returns its state and the node's first assignments. */
function restored(fields: Partial<Recovery>) {
  const sim = new Sim();
  sim.cluster();
  sim.nodes("a");
  sim.apply(putNetwork(aNetwork("n1", "shop")));
  sim.service("w", aServiceSpec("w", 1, { task: aTaskSpec({ networks: [{ target: "n1" }] }) }));
  sim.run(5_000);
  const snapshot = Snapshot.decode(encodeSnapshot(sim.view));
  const old = { ...snapshot, format: 1, cluster: { ...sim.view.cluster(), featureLevel: undefined } };
  const cluster = {
    state: Snapshot.encode(old).finish(),
    identity: { nodeId: "a" },
    recovery: Recovery.fromPartial({ id: BACKUP_CONFIG_ID, ...fields }),
  } as RestoredCluster;
  const store = new Store();
  store.restore(stateOfOnlyManager(cluster, { raftId: 1, addr: "10.0.0.1:2377" }, FEATURES).data);
  const view = store.view();
  const { setTasks, setNetworks } = new AssignmentTracker("a").next(view, new Endpoints())!;
  return {
    blocked: setTasks.map(({ blocksOutgoing }) => blocksOutgoing === true),
    internal: setNetworks.filter(({ network }) => network.spec.internal).map(({ network }) => network.id),
    isStoredAsInternal: view.network("n1")?.spec.internal,
  };
}

describe("the outgoing traffic of a restored cluster", () => {
  it("is blocked from a rehearsal's first assignments on", () => {
    const expected = { blocked: [true], internal: ["n1"], isStoredAsInternal: false };
    assert.deepEqual(restored({ rehearsal: true, blocksOutgoing: true }), expected);
  });

  it("is as before in a recovery, and in a rehearsal that allows it", () => {
    const expected = { blocked: [false], internal: [], isStoredAsInternal: false };
    for (const rehearsal of [false, true]) assert.deepEqual(restored({ rehearsal }), expected);
  });
});
