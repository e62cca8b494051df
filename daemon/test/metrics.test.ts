import assert from "node:assert/strict";
import { CreelError } from "@creel/shared";
import type { ResponseMetrics } from "@creel/shared/api/http-routes";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { EngineClient } from "@creel/worker";
import { Metrics } from "../src/metrics/metrics.ts";
import { Scrape } from "../src/metrics/scrape.ts";
import { SlotMetrics } from "../src/metrics/slots.ts";

describe("a node's metrics", () => {
  const engine = (list: () => Promise<unknown>) =>
    ({
      containers: { list },
      engine: { info: () => list().then(() => ({ storageDriver: "btrfs" })) },
    }) as unknown as EngineClient;
  const of = (client: EngineClient) =>
    new Metrics({
      engine: client,
      manager: () => undefined,
      inSwarm: () => true,
      proxy: async () => ({ routes: [], tasks: new Map() }),
      hostname: () => "node1",
      dataRoot: "/",
      version: "1.2.3",
      commit: "abc",
    });
  const samples = async (metrics: Metrics) =>
    (await metrics.render()).text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));

  it("of a worker do not include managers' metrics", async () => {
    const states = ["running", "running", "paused", "exited", "created"];
    const containers = states.map((status) => ({ state: { status } }));
    const lines = await samples(of(engine(async () => ({ containers }))));
    assert.ok(lines.includes("swarm_node_info 1"));
    assert.ok(lines.includes("swarm_node_manager 0"));
    assert.ok(lines.includes("creel_engine_up 1"));
    for (const [state, count] of [
      ["running", 2],
      ["paused", 1],
      ["stopped", 2],
    ]) {
      assert.ok(lines.includes(`engine_daemon_container_states_containers{state="${state}"} ${count}`));
    }
    assert.deepEqual(
      lines.filter((line) => /^(swarm_manager|creel_raft|creel_dispatcher)/.test(line)),
      [],
    );
    assert.ok(
      lines.includes('engine_daemon_engine_info{version="1.2.3",commit="abc",graphdriver="btrfs"} 1'),
    );
  });

  it("are available while the engine is unavailable", async () => {
    const metrics = of(engine(() => Promise.reject(new CreelError("engine_unavailable", { socket: "x" }))));
    metrics.request("GET", "/info", 503, 0.003);
    const lines = await samples(metrics);
    assert.ok(lines.includes("creel_engine_up 0"));
    assert.ok(!lines.some((line) => line.startsWith("engine_daemon_container_states_containers")));
    assert.ok(lines.includes('creel_api_request_seconds_count{method="GET",route="/info",status="503"} 1'));
  });

  it("contain the duration of proposals in seconds", async () => {
    const metrics = of(engine(async () => ({ containers: [] })));
    metrics.proposed(3);
    metrics.proposed(700);
    const lines = await samples(metrics);
    assert.ok(lines.includes('swarm_raft_transaction_latency_seconds_bucket{le="0.005"} 1'));
    assert.ok(lines.includes("swarm_raft_transaction_latency_seconds_count 2"));
  });
});

describe("the requests of a slot", () => {
  it("are one series that never drops, through an update, its rollback and a restart of the proxy", () => {
    const metrics = new SlotMetrics();
    const scrapeWith = (counts: Record<string, number>): string[] => {
      const tasks = Object.keys(counts).map((id) => ({
        labels: {
          [TASK_LABEL]: id,
          "com.docker.swarm.service.name": "web",
          "com.docker.swarm.task.name": `web.2.${id}`,
        },
      }));
      const served = Object.entries(counts).map(([id, count]): [string, ResponseMetrics] => [
        id,
        { Responses: [0, count, 0, 0, 0], Latencies: [count], LatencySeconds: 0 },
      ]);
      const scrape = new Scrape();
      metrics.add(scrape, tasks, new Map(served), "node1");
      return scrape.text().match(/^creel_task_requests_total.*/gm) ?? [];
    };
    const series = (value: number) => [
      `creel_task_requests_total{stack="",service="web",task="web.2",node="node1"} ${value}`,
    ];
    assert.deepEqual(scrapeWith({ old: 100 }), series(100));
    assert.deepEqual(scrapeWith({ old: 110, fresh: 5 }), series(115));
    assert.deepEqual(scrapeWith({ old: 120 }), series(125));
    assert.deepEqual(scrapeWith({}), []);
    assert.deepEqual(scrapeWith({ old: 3 }), series(128));
  });
});
