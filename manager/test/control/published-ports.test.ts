import assert from "node:assert/strict";
import { CreelError, isCreelError, seededRandom, systemClock } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RaftStatus } from "node-raft-server";
import { FEATURES } from "../../src/all-features.ts";
import { createService, updateService } from "../../src/control/services.ts";
import { stuckText, verdictOf } from "../../src/diagnostics/causes/verdict.ts";
import { Store } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aNode, aPort, aServiceSpec, putNetwork, putNode } from "../support/specs.ts";

describe("published ports of two services created at the same time", () => {
  let store: Store;
  let index: number;
  const apply = (actions: Action[]) => store.apply({ time: 0, actions }, ++index);
  const publishing = (name: string, mode: "ingress" | "host"): ServiceSpec =>
    aServiceSpec(name, 1, { endpoint: { mode: "vip", ports: [aPort(80, 8080, mode)] } });

  beforeEach(() => {
    store = new Store();
    index = 0;
    apply([putNetwork(aNetwork("w0", "ingress", true))]);
  });

  it("are refused by the store with the same error as by the check of the request", () => {
    const context = {
      checks: FEATURES,
      view: store.view(),
      raft: {} as RaftStatus,
      clock: systemClock,
      random: seededRandom(1),
    };
    const first = createService(publishing("first", "ingress"), context);
    const second = createService(publishing("second", "ingress"), context);
    assert.deepEqual(apply(first.actions).refusals, []);
    const [refusal] = apply(second.actions).refusals;
    assert.throws(
      () => createService(publishing("second", "ingress"), { ...context, view: store.view() }),
      (error) => {
        assert.ok(isCreelError(error, "published_port_taken"));
        assert.equal(error.message, new CreelError(refusal!.code, refusal!.params).message);
        return true;
      },
    );
  });

  it("are rejected if a host process listens on them, unless the service has them already", () => {
    const node = aNode("n2");
    const listen = (port: number, address = "") => {
      const listeners = [{ port, protocol: "tcp", address, program: "sshd" }];
      apply([putNode({ ...node, id: `n${port}`, description: { ...node.description!, listeners } })]);
    };
    const context = () => ({
      checks: FEATURES,
      view: store.view(),
      raft: {} as RaftStatus,
      clock: systemClock,
      random: seededRandom(1),
    });
    listen(8080, "127.0.0.1");
    const created = createService(publishing("web", "ingress"), context());
    apply(created.actions);
    listen(8080);
    listen(8081);
    const { id, meta } = store.view().services()[0]!;
    const update = (port: number) => {
      const spec = aServiceSpec("web", 1, { endpoint: { mode: "vip", ports: [aPort(80, port)] } });
      return () => updateService({ id, version: meta!.version, spec, rollback: false }, context());
    };
    assert.doesNotThrow(update(8080));
    assert.throws(update(8081), /port 8081\/tcp is in use by sshd on host-n2/);
  });
});

describe("published ports of services of one stack", () => {
  it("can be swapped by consecutive updates", () => {
    const sim = new Sim();
    sim.apply(putNetwork(aNetwork("w0", "ingress", true)));
    const spec = (name: string, port: number) =>
      aServiceSpec(name, 0, {
        labels: { "com.docker.stack.namespace": "s" },
        endpoint: { mode: "vip", ports: [aPort(80, port)] },
      });
    const update = (id: string, port: number) => {
      const { view, random } = sim;
      const version = view.service(id)!.meta!.version;
      const context = { checks: FEATURES, view, random, raft: {} as RaftStatus, clock: systemClock };
      const request = { id, version, spec: spec(id, port), rollback: false };
      const { actions, warnings } = updateService(request, context);
      sim.apply(...actions);
      return warnings;
    };
    const ports = () => {
      sim.settle();
      return ["a", "b"].map((id) => sim.view.service(id)!.ports.map((port) => port.publishedPort));
    };
    sim.service("a", spec("a", 8001));
    sim.service("b", spec("b", 8002));
    assert.deepEqual(ports(), [[8001], [8002]]);
    assert.deepEqual(update("a", 8002), [
      "a publishes port 8002 as soon as service b of the same stack releases it",
    ]);
    assert.deepEqual(ports(), [[], [8002]]);
    assert.match(
      stuckText(verdictOf(sim.view, sim.view.service("a")!, sim.now + 5_000)),
      /is published by service b/,
    );
    assert.deepEqual(update("b", 8001), []);
    assert.deepEqual(ports(), [[8002], [8001]]);
    // at once, before the first update has released a port
    update("a", 8001);
    update("b", 8002);
    assert.deepEqual(ports(), [[8001], [8002]]);
    assert.deepEqual(sim.refusals, []);
  });
});
