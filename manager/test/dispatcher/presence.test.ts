import assert from "node:assert/strict";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { Hello } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { Presence, type PresenceOptions } from "../../src/dispatcher/presence.ts";
import { isReady } from "../../src/store/mod.ts";
import { HandClock } from "../support/hand-clock.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec } from "../support/specs.ts";

describe("dispatcher/presence", () => {
  it("makes a node ready that has timed out and come back while its first arrival was being written", async () => {
    const [sim, clock] = [new Sim(), new HandClock()];
    sim.cluster();
    sim.nodes("a");
    sim.service("w", aServiceSpec("w", 1));
    sim.run(5_000);
    const disk = Promise.withResolvers<void>();
    const add = (action: Action) => disk.promise.then(() => void sim.apply(action)).then(() => []);
    const presence = new Presence({
      replica: { view: () => sim.view },
      batcher: { add },
      heartbeatPeriod: () => 1_000,
      onSilent: () => {},
      clock,
      logger: { info: () => {} },
    } as unknown as PresenceOptions);
    presence.start(sim.view, false);

    const first = presence.arrived("a", "10.0.0.1", Hello.create());
    clock.advance(3_000);
    const second = presence.arrived("a", "10.0.0.1", Hello.create());
    disk.resolve();
    await Promise.all([first, second]);
    assert.equal(isReady(sim.view.node("a")), false, "it has yet to report its tasks");
    await presence.reported("a", "10.0.0.1");
    assert.equal(isReady(sim.view.node("a")), true);
  });
});
