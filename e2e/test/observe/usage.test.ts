import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { Terminal } from "../../src/clients/terminal.ts";
import { killProgram, pidOf } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { assertValidMetrics, prometheusProgram } from "../../src/servers/prometheus.ts";
import { until } from "../../src/wait.ts";

const MONITORING = join(root, "deploy/monitoring");
const MIB = 2 ** 20;

type History = { Start: number; Step: number; Values: Record<string, (number | null)[]>; Missing: object[] };

describe("the usage of a cluster", () => {
  const fixture = useLab({ nodes: 2, managers: 1, flags: ["--metrics-addr", "0.0.0.0:9323"] });
  const cli = () => creel(fixture.lab);
  const jsonLines = async (...args: string[]) =>
    (await cli().ok(...args, "--format", "json")).split("\n").map((line) => JSON.parse(line));
  const metrics = async (node: string) =>
    await (await fetch(`http://${fixture.lab.node(node).address}:9323/metrics`)).text();

  before(async () => {
    const { lab } = fixture;
    takeOffline(lab);
    await loadTestImages(lab);
    const create = (...args: string[]) => docker(lab).ok("service", "create", "-d", ...args);
    // 20 MiB in a file system in memory, and a twentieth of a core
    const work = "head -c 20971520 /dev/zero >/m/f; printf 'busy \\033[2Jnow\\n'; while :; do :; done";
    const limits = ["--limit-cpu", "0.05", "--mount", "type=tmpfs,target=/m", "--stop-grace-period", "0s"];
    await create(
      "--name",
      "busy",
      "--constraint",
      "node.hostname==node2",
      ...limits,
      "busybox",
      "sh",
      "-c",
      work,
    );
    await create("--name", "web", "--replicas", "2", "whoami");
    await docker(lab, "node2").ok("run", "-d", "--name", "single", "whoami");
    await until("all tasks run", async () =>
      /2 services, 3 tasks/.test((await cli().run(["status"])).stdout),
    );
    await until("busy has its file", async () => /now/.test(await cli().ok("service", "logs", "busy")));
  });

  it("is listed for each service, task and container of all nodes", async () => {
    const [busy, web] = await until("busy uses the processor", async () => {
      const rows = await jsonLines("service", "stats");
      return rows[0].CPU > 0.01 && rows[0].CPU < 0.1 && rows;
    });
    assert.deepEqual([busy.Name, busy.Tasks, busy.Node, web.Name, web.Tasks], ["busy", 1, "node2", "web", 2]);
    assert.ok(
      busy.Memory > 20 * MIB && busy.Memory < 30 * MIB && web.Memory < 20 * MIB,
      JSON.stringify(busy),
    );
    const tasks = await jsonLines("service", "stats", "--tasks", "web");
    assert.deepEqual(
      tasks.map(({ Name }) => Name),
      ["web.1", "web.2"],
    );
    const table = await cli().ok("stats", "--cluster", "--no-stream");
    assert.match(table, /^NAME +NODE +CPU %.*\nbusy\.1 +node2 .*\nsingle +node2 .*\nweb\.1 .*\nweb\.2 .*$/);
    assert.match((await cli().fails("service", "stats", "none")).stderr, /service none not found/);
    assert.match(
      (await creel(fixture.lab, "node2").fails("stats", "--cluster")).stderr,
      /not a swarm manager/,
    );
  });

  it("has a history", async () => {
    const history = (query: string) =>
      fixture.lab.rest("node1").get<History>(`/creel/stats/history?${query}`);
    await until("busy's memory is in its history", async () => {
      const { Step, Values } = await history("service=busy&minutes=10");
      // An empty history has this shape too.
      assert.deepEqual([Step, Values.Memory!.length, Values.Memory![0]], [5, 120, null]);
      return Values.Memory!.at(-1)! > 20 * MIB && Values.CPU!.at(-1)! > 0.01;
    });
    assert.ok((await history("service=busy&node=node1")).Values.Memory!.every((value) => value === null));
    assert.equal((await history("minutes=360")).Values.CPU!.length, 360);
    const week = await history("minutes=10080");
    assert.deepEqual([week.Step, week.Values.CPU!.length], [600, 1008]);
    await assert.rejects(history("minutes=10081"), /from 1 to 10080/);
  });

  it("keeps the history through kill -9, and runs on with damaged files [long]", async () => {
    const { lab } = fixture;
    const measured = async (service: string) => {
      const path = `/creel/stats/history?service=${service}&minutes=60`;
      const { Start, Values, Missing } = await lab.rest("node1").get<History>(path);
      const times = Values.Memory!.flatMap((value, i) => (value ? Start + 60 * i : []));
      return Missing.length === 0 && times;
    };
    const create = () =>
      cli().ok(
        "service",
        "create",
        "-q",
        "--name",
        "brief",
        "--constraint",
        "node.hostname==node2",
        "whoami",
      );
    await create();
    // A minute is shown as soon as it ends, but saved only with the next sample.
    const [first] = await until(
      "two minutes are complete",
      async () => {
        const times = await measured("brief");
        return times && times.length > 1 && times;
      },
      210_000,
      2_000,
    );
    await killProgram(lab, "node2", "creeld");
    assert.equal((await until("node2 answers", () => measured("brief")))[0], first);

    await cli().ok("service", "rm", "brief");
    await create();
    assert.ok(!(await until("node2 answers", () => measured("brief"))).includes(first!));
    await cli().ok("service", "rm", "brief");

    const damage = `for file in ${lab.dir}/node2/data/metrics/usage-*; do test -s $file; yes | head -c 100000 >$file; done`;
    assert.equal(lab.exec("node2", ["sh", "-ec", damage]).code, 0);
    await killProgram(lab, "node2", "creeld");
    await until(
      "the history starts over",
      async () => {
        const times = await measured("busy");
        return times && times.length > 0 && !times.includes(first!);
      },
      150_000,
      2_000,
    );
  });

  it("names a node that does not answer, and shows the rest [long]", async () => {
    const { lab } = fixture;
    const pid = String(pidOf(lab, "node2", "engine"));
    lab.exec("node2", ["kill", "-STOP", pid]);
    try {
      const { stdout } = await until("node2 is missing", async () => {
        const result = await cli().run(["stats", "--cluster", "--no-stream"]);
        return /^no metrics from node2: /.test(result.stderr) && result;
      });
      assert.match(stdout, /^web\.\d +node1 /m);
    } finally {
      lab.exec("node2", ["kill", "-CONT", pid]);
    }
    await until("node2 answers", async () =>
      /single/.test(await cli().ok("stats", "--cluster", "--no-stream")),
    );
  });

  it("is shown by creel top at 80 columns, with logs and why", async () => {
    const { lab } = fixture;
    assert.match(await cli().ok("top"), /node2 +ready +worker[\s\S]*busy +running[\s\S]*web\.2 +running/);
    assert.match(await cli().ok("top", "busy"), /while :; do/);
    const terminal = new Terminal(80, { DOCKER_HOST: `unix://${lab.socket("node1")}` });
    try {
      terminal.resize(80, 24);
      terminal.type(`${join(root, "bin/creel")} top`);
      const screen = await terminal.shows(/busy\.1 +running +node2 +0 +\d\.\d% +2\d\.?\d*MiB/);
      assert.match(screen, /: 2 nodes, 1 manager, 2 services, 3 tasks\n/);
      assert.match(screen, /> busy +running +replicated +1\/1 /);
      assert.match(screen, /q quit$/);
      if (process.env.CREEL_KEEP) console.log(screen);
      terminal.press("l");
      await terminal.shows(/Log of busy\nbusy\.1 \| busy now/);
      terminal.press("q", "Down", "w");
      await terminal.shows(/creel why service web\nweb: 2 of 2 tasks running/);
      terminal.press("q", "Enter");
      assert.doesNotMatch(await terminal.shows(/tasks of web[\s\S]*> web\.1/), /busy\.1/);
      await cli().ok("service", "scale", "-d", "web=3");
      await terminal.shows(/web\.3 +running/);
      await cli().ok("service", "scale", "-d", "web=2");
      await until("web.3 has gone", async () => !/web\.3/.test(terminal.screen()));
      terminal.press("Escape");
      await terminal.shows(/busy\.1/);
      terminal.press("m");
      await terminal.shows(/sorted by memory[\s\S]*TASK .*\n {2}busy\.1/);
      terminal.press("/");
      terminal.type("web.2");
      assert.doesNotMatch(
        await terminal.shows(/filter: web\.2\n[\s\S]*> web\.2[\s\S]*q quit/),
        /web\.1|busy/,
      );
      terminal.press("q");
      assert.doesNotMatch(await terminal.shows(/ready>$/), /SERVICE/);
      assert.match(
        (await terminal.run(`${join(root, "bin/creel")} stats --no-stream`)).output,
        /creel stats --cluster/,
      );
    } finally {
      terminal.close();
    }
  });

  it("is in metrics that promtool accepts [long]", async () => {
    const [manager, worker] = await until("web has two replicas", async () => {
      const texts = [await metrics("node1"), await metrics("node2")] as const;
      return texts[0].includes('creel_service_running_replicas{stack="",service="web"} 2') && texts;
    });
    assert.match(manager, /^creel_service_desired_replicas\{stack="",service="web"\} 2$/m);
    assert.match(manager, /^creel_service_restarts_total\{stack="",service="busy"\} 0$/m);
    assert.match(
      worker,
      /^creel_task_memory_bytes\{stack="",service="busy",task="busy\.1",id="\w+",node="node2"\} 2\d{7}$/m,
    );
    assert.doesNotMatch(worker, /creel_service_|single/);
    for (const text of [manager, worker]) assertValidMetrics(text);
  });

  it("has rules that pass their tests [long]", () => {
    for (const args of [
      ["check", "config", "prometheus.yml"],
      ["test", "rules", "rules.test.yml"],
    ]) {
      const { status, stdout, stderr } = spawnSync(prometheusProgram("promtool"), args, { cwd: MONITORING });
      assert.equal(status, 0, `${stdout}${stderr}`);
    }
  });

  it("reaches Prometheus, which answers the queries of the Grafana dashboard [long]", async () => {
    const { lab } = fixture;
    const dir = join(lab.dir, "prometheus");
    cpSync(MONITORING, dir, { recursive: true });
    const targets = JSON.stringify(lab.nodes.map(({ address }) => `${address}:9323`));
    const config = readFileSync(join(dir, "prometheus.yml"), "utf8");
    writeFileSync(
      join(dir, "prometheus.yml"),
      config.replace(/\["node1.*\]/, targets).replaceAll("15s", "3s"),
    );
    const address = `${lab.node("node1").address.replace(/\d+$/, "1")}:19090`;
    const flags = [
      "--config.file=prometheus.yml",
      "--storage.tsdb.path=data",
      `--web.listen-address=${address}`,
    ];
    const server = spawn(prometheusProgram("prometheus"), flags, { cwd: dir, stdio: "ignore" });
    try {
      const { panels } = JSON.parse(readFileSync(join(dir, "grafana.json"), "utf8"));
      const queries: string[] = panels.flatMap((panel: { targets: { expr: string }[] }) =>
        panel.targets.map(({ expr }) => expr),
      );
      for (const expression of [...queries, "service:creel_task_memory_bytes:sum"]) {
        const query = expression.replace(/\$(stack|service)/g, ".*").replaceAll("$__rate_interval", "1m");
        await until(`a result of ${query}`, async () => {
          const response = await fetch(`http://${address}/api/v1/query?${new URLSearchParams({ query })}`);
          const { data } = (await response.json()) as { data: { result: unknown[] } };
          // this cluster has no routes and no backups
          return data.result.length > 0 || /creel_(route|certificate|backup)_/.test(query);
        });
      }
    } finally {
      server.kill("SIGKILL");
      await once(server, "exit");
    }
  });
});
