import assert from "node:assert/strict";
import type { Clock } from "@creel/shared";
import { type Demand, ServiceActivity } from "@creel/shared/gen/cluster/v1/sleep.ts";
import { NodeActivity } from "../src/proxy/activity.ts";

/** Its timers never fire. */
const clock: Clock = { now: () => 0, after: () => ({ cancel: () => {} }) };

function proxy(counts: Partial<ServiceActivity>) {
  const activity = async () => ({ web: ServiceActivity.fromPartial(counts) });
  return { activity, demand: {} as Demand["sleeps"] };
}

describe("the requests of a node", () => {
  it("include those of a retired proxy", async () => {
    const all = [proxy({ inFlight: 2, busy: 50, sleep: 7 }), proxy({ idle: 900, busy: 5, sleep: 0 })];
    assert.deepEqual(await new NodeActivity(() => all, clock).report(["web"]), {
      services: { web: ServiceActivity.fromPartial({ inFlight: 2, busy: 55, idle: 0, sleep: 0 }) },
      isComplete: true,
    });
  });

  it("notify the leader as soon as there is new demand for a sleeping service", async () => {
    const only = proxy({});
    only.demand = { web: 7 };
    const activity = new NodeActivity(() => [only], clock);
    const known = await activity.awaitDemand(undefined, 1_000);
    assert.deepEqual(known, { sleeps: { web: 7 } });
    const next = activity.awaitDemand(known, 1_000);
    activity.changed();
    only.demand = { web: 9 };
    activity.changed();
    assert.deepEqual(await next, { sleeps: { web: 9 } });
  });
});
