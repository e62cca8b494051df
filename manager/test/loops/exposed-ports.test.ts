import assert from "node:assert/strict";
import { awaitsPorts } from "../../src/state/store/mod.ts";
import { service } from "../stacks/cluster.ts";
import { ServiceCluster } from "../support/service-cluster.ts";
import { aNetwork, aPort, putNetwork } from "../support/specs.ts";

const GRPC = 50_051;
const EXPOSED = { exposed: { tcpPorts: [GRPC] } };

/** The only replica listens on `before`, and is being updated to a version that starts with `after`. */
function updating(before: number[], after: number[], more: object = EXPOSED): ServiceCluster {
  const sim = new ServiceCluster();
  sim.apply(putNetwork(aNetwork("net", "net")), putNetwork(aNetwork("ingress", "ingress", true)));
  sim.listens.set("v1", { open: before }).set("v2", { open: after });
  sim.create(1, { task: { networks: [{ target: "net" }] }, update: { order: "start-first" }, ...more });
  sim.setImage("v2", 15_000);
  return sim;
}

describe("a port in expose", () => {
  const cases: [string, number[], number[], object][] = [
    ["in the ephemeral range", [GRPC], [], EXPOSED],
    ["although another port is open", [9090, GRPC], [9090], EXPOSED],
    ["beside a published port", [80, GRPC], [80], { ...EXPOSED, endpoint: { ports: [aPort(80, 8080)] } }],
  ];
  for (const [title, before, after, spec] of cases) {
    it(`is awaited ${title}`, () => {
      const sim = updating(before, after, spec);
      assert.equal(sim.state, "updating: v1");
      sim.listen(sim.view.recordsOfService(sim.web.id).find(awaitsPorts)!, { open: before });
      sim.run(10_000);
      assert.equal(sim.state, "completed: v2");
    });

    it(`fails no update ${title}`, () => {
      const sim = updating(before, after, spec);
      sim.run(60_000);
      assert.equal(sim.state, "completed: v2");
    });
  }

  it("is not awaited if the old task did not listen on it, and neither is an ephemeral port", () => {
    assert.equal(updating([9090], [9090]).state, "completed: v2");
    assert.equal(updating([GRPC], [], {}).state, "completed: v2");
  });

  it("is stored without a restart of the service, its dependents or its jobs", () => {
    const sim = new ServiceCluster();
    const web = service("web", "v1", { after: { api: "started" } });
    const stack = (more: object) => [
      service("migrate", "migrate:1", { job: true }),
      service("api", "v1", { after: { migrate: "completed" }, ...more }),
      { ...web, dependsOn: web.dependsOn.map((each) => ({ ...each, restart: true })) },
    ];
    const ids = () => [...sim.view.records()].map(({ id }) => id);
    sim.up(stack({}));
    const before = ids();
    sim.up(stack(EXPOSED));
    assert.deepEqual([ids(), sim.view.serviceByName("s_api")?.spec.exposed], [before, EXPOSED.exposed]);
  });
});
