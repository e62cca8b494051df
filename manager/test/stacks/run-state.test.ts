import assert from "node:assert/strict";
import type { ChangeRunState } from "@creel/shared/gen/cluster/v1/control.ts";
import { RestartPolicy, UpdateConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { FEATURES } from "../../src/all-features.ts";
import { healthOf } from "../../src/diagnostics/status/health.ts";
import { heldUntil } from "../../src/orchestration/loops/connection-holds.ts";
import { acceptsTraffic } from "../../src/state/store/mod.ts";
import { Cluster, service } from "./cluster.ts";

type Service = ReturnType<typeof service>;

function web(change: (spec: Service["spec"]) => void = () => {}): Service {
  const result = service("web", "web:1");
  result.spec.mode = { $case: "replicated", value: { replicas: 2 } };
  result.spec.update = UpdateConfig.fromPartial({ parallelism: 1, order: "start-first" });
  change(result.spec);
  return result;
}

const KINDS: Record<string, () => Service> = {
  "a replicated service": () => web(),
  "a global service": () => web((spec) => Object.assign(spec, { mode: { $case: "global", value: {} } })),
  "a service with a host port": () =>
    web((spec) => {
      const ports = [{ name: "", protocol: "tcp", targetPort: 80, publishedPort: 81, publishMode: "host" }];
      Object.assign(spec, { endpoint: { mode: "vip", ports } });
    }),
  "a service with a volume": () =>
    service("web", "web:1", {
      container: { mounts: [{ type: "volume", source: "s_data", target: "/data" }] },
    }),
};

function deployed(stack: Service): Cluster {
  const cluster = new Cluster();
  cluster.up([stack]);
  cluster.run(60_000);
  return cluster;
}

const idOf = (cluster: Cluster) => cluster.view.serviceByName("s_web")?.id ?? assert.fail();
const containers = (cluster: Cluster) =>
  cluster
    .running("web")
    .map(({ containerId }) => containerId)
    .sort();

function change(cluster: Cluster, action: ChangeRunState["action"]): void {
  cluster.request("changeRunState", { id: idOf(cluster), action });
  cluster.run(60_000);
}

function problems({ view, now }: Cluster): string[] {
  const raft = { selfId: "a", leaderId: "a", leaderlessSince: 0, isReachable: () => true };
  return healthOf({ view, now, sources: FEATURES }, raft).problems.map(({ Summary }) => Summary);
}

describe("stop, start and restart", () => {
  for (const [kind, create] of Object.entries(KINDS)) {
    it(`keep the containers of ${kind}`, () => {
      const cluster = deployed(create());
      cluster.cluster(0);
      const before = containers(cluster);
      assert.ok(before.length > 0);
      for (const resume of ["start", "restart", "up"] as const) {
        change(cluster, "stop");
        assert.deepEqual([containers(cluster), problems(cluster)], [[], []]);
        if (resume === "up") cluster.up([create()]);
        else change(cluster, resume);
        assert.deepEqual([containers(cluster), problems(cluster)], [before, []], resume);
      }
      assert.equal(cluster.last.state, "completed");
    });

    it(`restart ${kind} in its containers, one at a time`, () => {
      const cluster = deployed(create());
      const before = containers(cluster);
      cluster.onApply = () =>
        assert.ok(cluster.running("web").filter(acceptsTraffic).length >= before.length - 1);
      for (let i = 0; i < 2; i++) {
        const tasks = cluster.running("web").map(({ id }) => id);
        change(cluster, "restart");
        assert.deepEqual(containers(cluster), before);
        assert.ok(cluster.running("web").every(({ id }) => !tasks.includes(id)));
      }
    });
  }

  it("hold the requests while the only replica restarts", () => {
    const cluster = deployed(service("web", "web:1"));
    let isHeld = false;
    cluster.onApply = (view) => {
      const current = view.service(idOf(cluster)) ?? assert.fail();
      isHeld ||= !cluster.running("web").some(acceptsTraffic) && heldUntil(view, current) !== undefined;
    };
    change(cluster, "restart");
    assert.ok(isHeld);
  });

  it("leave it to service restart to create new containers", () => {
    const cluster = deployed(web());
    const before = containers(cluster);
    change(cluster, "restart");
    cluster.request("restartService", idOf(cluster));
    cluster.run(60_000);
    assert.equal(new Set([...before, ...containers(cluster)]).size, 4);
  });

  it("start a replica that has exited for good, and leave the others alone", () => {
    const cluster = deployed(
      web(({ task }) => Object.assign(task, { restart: RestartPolicy.fromPartial({ condition: "none" }) })),
    );
    const [before, [failed, other]] = [containers(cluster), cluster.running("web")];
    cluster.fail(failed?.id ?? "");
    cluster.run(60_000);
    assert.equal(containers(cluster).length, 1);
    change(cluster, "start");
    assert.deepEqual(containers(cluster), before);
    assert.ok(cluster.running("web").some(({ id }) => id === other?.id));
  });
});
