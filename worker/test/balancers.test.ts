import assert from "node:assert/strict";
import { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { AssignedBalancers } from "../src/balancers.ts";

describe("assigned balancers", () => {
  const backends = (...addresses: string[]) =>
    addresses.map((address) => ({ address, names: [], replica: undefined }));
  const change = (set: string[], remove: string[]) =>
    Assignments.fromPartial({
      endpoints: [{ networkId: "other" }, { networkId: "net" }],
      backendChanges: [{ networkId: "net", balancerId: "web", set: backends(...set), remove }],
    });

  it("are passed to the engine in full when only backend changes were sent", () => {
    const balancers = new AssignedBalancers();
    const web = { id: "web", vip: "10.0.0.2", backends: backends("a", "b") };
    balancers.complete(
      Assignments.fromPartial({ full: true, endpoints: [{ networkId: "net", set: [web] }] }),
    );
    balancers.complete(change(["c"], ["a"]));
    const last = change(["c", "d"], []);
    balancers.complete(last);
    const sent = last.endpoints.map(({ set }) => set.map(({ vip, backends }) => ({ vip, backends })));
    assert.deepEqual(sent, [[], [{ vip: "10.0.0.2", backends: backends("b", "c", "d") }]]);

    balancers.complete(Assignments.fromPartial({ removeNetworks: ["net"] }));
    assert.throws(() => balancers.complete(change(["e"], [])), /unknown balancer web/);
  });
});
