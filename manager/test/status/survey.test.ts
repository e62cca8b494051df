import assert from "node:assert/strict";
import type { Logger } from "@creel/shared";
import { TryPathsReply } from "@creel/shared/gen/cluster/v1/control.ts";
import { Node, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { ConnectivityProber } from "../../src/features/network/connectivity/prober.ts";
import type { StoreView } from "../../src/state/store/mod.ts";
import { HandClock } from "../support/hand-clock.ts";

/** Runs eight rounds, and returns the reports of a node. n0 is the manager. Nothing from n1 reaches n7. */
async function reportsOf(nodeId: string, size: number, down = "") {
  const nodes = Array.from({ length: size }, (_, i) => `n${i}`).map((id) =>
    Node.fromPartial({
      id,
      dataPathAddr: id,
      description: { port: 2377 },
      status: { addr: id, state: id === down ? NodeState.NODE_STATE_DOWN : NodeState.NODE_STATE_READY },
      manager: id === "n0" ? { addr: "n0:2377" } : undefined,
    }),
  );
  const view = { nodes: () => nodes, node: (id: string) => nodes.find((node) => node.id === id) };
  const faults = (addrs: string[]) => ({
    unreachable: addrs.filter((addr) => addr === "n7:2377"),
    overlay: [{ dataPathAddr: "n7", passed: 0 }],
  });
  const open = (_: unknown, from: string) => ({
    calls: {
      try: async ({ addrs = [] }) => TryPathsReply.fromPartial(from === "n1:2377" ? faults(addrs) : {}),
    },
    [Symbol.dispose]() {},
  });
  const surveyor = new ConnectivityProber();
  const peers = { open } as unknown as NodeConnector;
  const context = { peers, clock: new HandClock(), logger: { debug: assert.fail } as unknown as Logger };
  const rounds = [];
  while (rounds.length < 8)
    rounds.push(await surveyor.survey(view as unknown as StoreView, context, () => {}));
  return rounds.map(({ reports }) => reports.find((report) => report.nodeId === nodeId)!);
}

describe("the connectivity tests between nodes", () => {
  it("cover every path in each round in a small cluster, and on a manager", async () => {
    for (const { connected } of await reportsOf("n2", 11)) assert.equal(connected.length, 10);
    for (const { connected } of await reportsOf("n0", 50)) assert.equal(connected.length, 49);
  });

  it("of a worker among 50 nodes take five rounds, each with the managers and the lost nodes", async () => {
    const rounds = (await reportsOf("n2", 50, "n30")).map(({ connected }) => connected);
    assert.equal(new Set(rounds.slice(0, 5).flat()).size, 49);
    for (const ids of rounds)
      assert.ok(ids.length <= 12 && ids.includes("n0") && ids.includes("n30"), ids.join());
  });

  it("repeat a failed connection in every round, and always report a blocked overlay path", async () => {
    const rounds = await reportsOf("n1", 50);
    assert.match(rounds.map(({ unconnected }) => unconnected.length).join(""), /^0{0,4}1+$/);
    for (const { overlayBlocked } of rounds) assert.deepEqual(overlayBlocked, ["n7"]);
  });
});
