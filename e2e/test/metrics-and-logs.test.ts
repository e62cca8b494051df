import assert from "node:assert/strict";
import { copyFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { converged } from "../../tools/src/demo/service.ts";
import { native } from "../../tools/src/root.ts";
import { docker } from "../src/clients/cli.ts";
import { loadTestImages } from "../src/images/images.ts";
import { removeContainers, removeServices } from "../src/lab/cleanup.ts";
import { nodesReady, replicasAnswer } from "../src/lab/cluster-setup.ts";
import { useLab } from "../src/lab/fixture.ts";
import { until } from "../src/wait.ts";

interface Line {
  level: number;
  msg: string;
  part?: string;
  request?: string;
  path?: string;
  task?: string;
}

describe("metrics, logs and signals", () => {
  const dir = mkdtempSync(join(tmpdir(), "ce-op-"));
  const configFile = join(dir, "daemon.json");
  before(() => writeFileSync(configFile, "{}"));
  const fixture = useLab({
    nodes: 3,
    flags: ["--metrics-addr", "0.0.0.0:9323", "--config-file", configFile],
  });
  after(() => rmSync(dir, { recursive: true, force: true }));
  const on = (node = "node1") => docker(fixture.lab, node);
  const names = ["node1", "node2", "node3"];
  before(() => loadTestImages(fixture.lab));

  /** The length of each log file at the start of the current test. */
  const logStart = new Map<string, number>();
  const read = (file: string) => readFileSync(join(fixture.lab.dir, file), "utf8");
  beforeEach(() => {
    for (const file of [...names.map((node) => `${node}/creeld.log`), "node2/data/engine.log"])
      logStart.set(file, read(file).lastIndexOf("\n") + 1);
  });
  afterEach(async () => {
    if (readFileSync(configFile, "utf8") !== "{}") await reload({});
    await nodesReady(fixture.lab);
    await removeServices(fixture.lab);
    await removeContainers(fixture.lab);
  });

  const logOfTest = (file: string) => read(file).slice(logStart.get(file));
  const engineLog = () => logOfTest("node2/data/engine.log");
  const log = (node: string) => logOfTest(`${node}/creeld.log`);
  const lines = (node: string, text = log(node)) =>
    text
      .split("\n")
      // the last line may be incomplete
      .slice(0, -1)
      .filter((line) => line.startsWith("{"))
      .map((line) => JSON.parse(line) as Line);
  const leader = async (via: string) =>
    (await on(via).ok("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}"))
      .split("\n")
      .find((line) => line.endsWith("Leader"))
      ?.split(" ")[0];
  const signal = (node: string, name: string) => {
    const pidfile = join(fixture.lab.dir, node, "creeld.pid");
    const pid = readFileSync(pidfile, "utf8").trim();
    assert.equal(fixture.lab.exec(node, ["kill", `-${name}`, pid]).code, 0);
    return pid;
  };

  /** Writes the configuration file, and waits until all nodes have read it. */
  async function reload(config: object): Promise<void> {
    writeFileSync(configFile, JSON.stringify(config));
    for (const node of names) {
      const start = log(node).length;
      signal(node, "HUP");
      await until(`${node} has reloaded`, async () => log(node).includes("configuration reloaded", start));
    }
  }

  async function createWeb(): Promise<void> {
    const options = ["--replicas", "3", "-p", "8080:8080", "--update-monitor", "1s"];
    await on().ok("service", "create", "--name", "web", ...options, "whoami");
    await replicasAnswer(fixture.lab, 8080, 3);
  }

  /** A sample of the metrics on node1's socket; 0 if there is none yet. */
  async function sample(name: string): Promise<number> {
    const text = await fixture.lab.rest("node1").get<string>("/metrics");
    const line = text.split("\n").find((each) => each.startsWith(`${name} `));
    return Number(line?.slice(name.length) ?? 0);
  }

  async function scrape(node: string): Promise<Map<string, number>> {
    const answer = await fetch(`http://${fixture.lab.node(node).address}:9323/metrics`);
    assert.equal(answer.status, 200);
    assert.match(answer.headers.get("content-type")!, /^text\/plain; version=0\.0\.4/);
    const samples = (await answer.text()).split("\n").filter((line) => line !== "" && !line.startsWith("#"));
    return new Map(
      samples.map((line) => {
        const [, name = "", value] = /^(.*) (\S+)$/.exec(line)!;
        return [name, Number(value)];
      }),
    );
  }

  it("metrics are available on every node, at the configured address and on the socket", async () => {
    const creations = (kind: "count" | "sum") =>
      sample(`creel_api_request_seconds_${kind}{method="POST",route="/services/create",status="201"}`);
    const [count, sum] = [await creations("count"), await creations("sum")];
    await createWeb();
    const all = await Promise.all(names.map(scrape));
    for (const metrics of all) {
      assert.equal(metrics.get("creel_engine_up"), 1);
      assert.equal(metrics.get('engine_daemon_container_states_containers{state="running"}'), 1);
      assert.equal(metrics.get("swarm_node_manager"), 1);
      assert.equal(metrics.get("swarm_manager_services_total"), 1);
      assert.equal(metrics.get('swarm_manager_nodes{state="ready"}'), 3);
      assert.equal(metrics.get('swarm_manager_tasks_total{state="running"}'), 3);
      assert.equal(metrics.get("creel_raft_voters"), 3);
      assert.ok(metrics.get("creel_raft_applied")! > 0);
      assert.ok(metrics.get("process_resident_memory_bytes")! > 0);
    }
    assert.deepEqual(all.map((metrics) => metrics.get("swarm_manager_leader")).sort(), [0, 0, 1]);
    const leading = all.find((metrics) => metrics.get("swarm_manager_leader") === 1)!;
    assert.equal(leading.get("creel_dispatcher_sessions"), 3);
    assert.ok(leading.get("swarm_raft_transaction_latency_seconds_count")! > 0);
    assert.equal(await creations("count"), count + 1);
    assert.ok((await creations("sum")) > sum);
    const { status } = await fetch(`http://${fixture.lab.node("node1").address}:9323/info`);
    assert.equal(status, 404);
  });

  it("requests are counted by route, not by path", async () => {
    const notFound =
      'creel_api_request_seconds_count{method="GET",route="/containers/:id/json",status="404"}';
    const before = await sample(notFound);
    for (let i = 0; i < 5; i++) await on().fails("inspect", `nothing-${i}`);
    const text = await fixture.lab.rest("node1").get<string>("/metrics");
    assert.equal(await sample(notFound), before + 5);
    assert.doesNotMatch(text, /nothing-/);
  });

  it("SIGHUP changes labels and containers' defaults, and names the keys that need a restart", async () => {
    const ulimits = { nofile: { Name: "nofile", Soft: 777, Hard: 888 } };
    const changed = {
      labels: ["zone=b"],
      "default-runtime": "runc",
      "default-ulimits": ulimits,
      dns: ["10.9.8.7"],
    };
    writeFileSync(configFile, JSON.stringify(changed));
    signal("node2", "HUP");
    await until("the managers' view", async () => {
      const view = ["node", "inspect", "--format", "{{.Description.Engine.Labels}}", "node2"];
      return (await on().ok(...view)) === "map[zone:b]";
    });
    assert.equal(await on("node2").ok("info", "--format", "{{.Labels}}"), "[zone=b]");
    const shown = await on("node2").ok(
      "run",
      "--rm",
      "busybox",
      "sh",
      "-c",
      "ulimit -n; cat /etc/resolv.conf",
    );
    assert.match(shown, /^777\n(.*\n)*nameserver 10\.9\.8\.7$/m);
    const warning = lines("node2").find(({ msg }) => msg?.startsWith("restart creeld to apply")) as object;
    assert.deepEqual((warning as { settings: string[] }).settings, ["default-runtime"]);
  });

  it("a restarted creeld replaces creel-engine if another one is installed; containers keep running [long]", async () => {
    for (const name of ["creel-engine", "creel-shim"]) copyFileSync(native(name), join(dir, name));
    const engine = () => readFileSync(join(fixture.lab.execRoot("node2"), "engine.pid"), "utf8");
    await on("node2").ok("run", "-d", "--name", "kept", "busybox", "sleep", "1000");
    const container = () => on("node2").ok("inspect", "--format", "{{.State.Pid}}", "kept");
    const [before, pid] = [engine(), await container()];
    const restart = async (config: object) => {
      writeFileSync(configFile, JSON.stringify(config));
      const daemon = signal("node2", "TERM");
      const pidfile = join(fixture.lab.dir, "node2/creeld.pid");
      await until("another creeld", async () => readFileSync(pidfile, "utf8").trim() !== daemon);
      await until("its API", async () => (await on("node2").run(["version"])).code === 0);
    };
    await restart({});
    assert.equal(engine(), before);
    await restart({ "engine-binary": join(dir, "creel-engine") });
    assert.notEqual(engine(), before);
    assert.equal(await container(), pid);
    await restart({});
    await on("node2").ok("rm", "-f", "kept");
  });

  it("SIGHUP changes the log level, and requests are logged with ids at level debug", async () => {
    await on("node2").ok("version");
    assert.ok(
      lines("node2").every((line) => line.msg !== "request"),
      "requests are logged only at level debug",
    );
    writeFileSync(configFile, JSON.stringify({ debug: true }));
    signal("node2", "HUP");
    const line = await until("a request in the log", async () => {
      await on("node2").ok("version");
      return lines("node2").find((each) => each.msg === "request" && each.path?.endsWith("/version"));
    });
    assert.match(line.request!, /^[0-9a-f]{16}$/);
    assert.ok(lines("node2", read("node2/creeld.log")).every(({ level }) => typeof level === "number"));
    await until("the engine's level", async () => engineLog().includes("log level changed"));
    await on("node2").ok("ps");
    assert.doesNotMatch(engineLog(), /"target":"h2/, "libraries do not log each frame");
    writeFileSync(configFile, JSON.stringify({ "log-level": "error" }));
    signal("node2", "HUP");
    await until("silence", async () => {
      const count = lines("node2").length;
      await on("node2").ok("version");
      return lines("node2").length === count;
    });
    writeFileSync(configFile, "{");
    signal("node2", "HUP");
    await until("the refusal", async () => log("node2").includes("could not reload the configuration"));
    assert.equal(await on("node2").ok("version", "--format", "{{.Server.Platform.Name}}"), "Creel");
  });

  it("CPU profiles and heap snapshots are available [long]", async () => {
    const rest = fixture.lab.rest("node3");
    const profile = await rest.get<{ nodes: unknown[] }>("/debug/profile?seconds=1");
    assert.ok(profile.nodes.length > 0);
    const heap = await rest.call<{ snapshot: unknown }>("GET", "/debug/heap", undefined, 60_000);
    assert.ok(heap.snapshot);
    await assert.rejects(rest.get("/debug/profile?seconds=9999"), /seconds must be 1 to 300/);
  });

  it("a leader that is stopped transfers leadership, and no request to a service fails [long]", async () => {
    await createWeb();
    const old = (await leader("node1"))!;
    const other = names.find((name) => name !== old)!;
    const containers = await on(old).ok("ps", "-q", "--no-trunc");
    let stop = false;
    let asked = 0;
    const failures: string[] = [];
    const requests = names.map(async (name) => {
      while (!stop) {
        await requestWhoami(fixture.lab.node(name).address, 8080, 10_000).then(
          () => asked++,
          (error: Error) => failures.push(`${name}: ${error.message}`),
        );
        await new Promise((resolve) => setTimeout(resolve, 10));
      }
    });
    const pid = signal(old, "TERM");
    const next = await until("another leader", async () => {
      const now = await leader(other);
      return now !== undefined && now !== old && now;
    });
    await on(next).ok("service", "scale", "-d", "web=4");
    await until("the daemon again", async () => {
      const now = readFileSync(join(fixture.lab.dir, old, "creeld.pid"), "utf8").trim();
      return now !== pid && (await on(old).run(["node", "ls"])).code === 0;
    });
    const id = await on(other).ok("service", "inspect", "--format", "{{.ID}}", "web");
    await converged(fixture.lab.rest(other), id, 4);
    stop = true;
    await Promise.all(requests);
    assert.deepEqual(failures, []);
    assert.ok(asked > 0);
    const after = await on(old).ok("ps", "-q", "--no-trunc");
    for (const container of containers.split("\n")) assert.ok(after.includes(container), container);
    const text = log(old);
    assert.match(text, /"msg":"stopping; containers keep running"/);
    const since = lines(old).findIndex((line) => line.msg.startsWith("stopping"));
    const bad = lines(old).filter((line, at) => at > since && line.level >= 50);
    assert.deepEqual(bad, [], "nothing went wrong while it stopped");
  });

  it("the log contains task names, but no secrets", async () => {
    await reload({ debug: true });
    const rest = fixture.lab.rest("node1");
    await on().ok(
      "service",
      "create",
      "-d",
      "--name",
      "ends",
      "--restart-condition",
      "none",
      "busybox",
      "false",
    );
    const [task] = await until("the task's end", async () => {
      const tasks = await rest.get<{ ID: string; Status: { State: string } }[]>(
        `/tasks?filters=${encodeURIComponent('{"service":{"ends":true}}')}`,
      );
      return tasks.some((each) => each.Status.State === "failed") && tasks;
    });
    await until("the task in a node's log", async () =>
      names.some((node) => lines(node).some((line) => line.task === task!.ID)),
    );
    const swarm = await rest.get<{ JoinTokens: { Worker: string; Manager: string } }>("/swarm");
    const secrets = [swarm.JoinTokens.Worker, swarm.JoinTokens.Manager];
    for (const token of [...secrets]) secrets.push(token.split("-")[3]!);
    for (const node of names) {
      const identity = readFileSync(join(fixture.lab.dir, node, "data/swarm/identity.json"), "utf8");
      const { keys } = JSON.parse(identity) as { keys: { tls: string; raft: string } };
      secrets.push(keys.raft, keys.tls.split("\n")[1]!);
    }
    await assert.rejects(
      rest.post("/swarm/join", { RemoteAddrs: ["127.0.0.1:1"], JoinToken: secrets[0], ListenAddr: "" }),
    );
    for (const node of names) {
      const logs = [
        join(fixture.lab.dir, node, "creeld.log"),
        join(fixture.lab.dir, node, "data/engine.log"),
      ];
      for (const path of logs) {
        const text = readFileSync(path, "utf8");
        for (const secret of secrets) assert.ok(!text.includes(secret), `${path} holds a secret`);
        assert.doesNotMatch(text, /PRIVATE KEY/);
      }
    }
    const modes = fixture.lab.exec("node1", ["stat", "-c", "%a", join(fixture.lab.dir, "node1/data/swarm")]);
    assert.equal(modes.stdout.trim(), "700");
  });

  it("data of a newer version is refused with an error [long]", async () => {
    const data = join(fixture.lab.dir, "node3/data");
    assert.equal(readFileSync(join(data, "format"), "utf8").trim(), "1");
    assert.ok(readdirSync(join(data, "swarm")).includes("state.json"));
    writeFileSync(join(data, "format"), "7\n");
    signal("node3", "TERM");
    await until("the refusal", async () =>
      /format was written by a newer version of Creel \(format 7/.test(log("node3")),
    ).finally(() => writeFileSync(join(data, "format"), "1\n"));
    await fixture.lab.ready("node3");
    await until("node3 is a manager again", async () => (await on("node3").run(["node", "ls"])).code === 0);
  });
});
