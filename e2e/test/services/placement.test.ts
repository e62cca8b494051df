import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { type ClusterTask, nodesBy, runningTasks, Traffic } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

const PORT = 8080;
const GENERIC = ["GPU=g1", "GPU=g2", "SSD=3"].flatMap((entry) => ["--node-generic-resource", entry]);
interface Generic {
  NamedResourceSpec?: { Kind: string; Value: string };
  DiscreteResourceSpec?: { Kind: string; Value: number };
}
type Placed = ClusterTask & { GenericResources?: Generic[]; AssignedGenericResources?: Generic[] };

describe("placement, drain and rebalance", () => {
  const fixture = useLab({ nodes: 3, flags: [...GENERIC, "--label", "tier=gold"] });
  afterEach(() => audit(fixture.lab));
  const cli = () => docker(fixture.lab);
  let names = new Map<string, string>();

  before(async () => {
    await loadTestImages(fixture.lab);
    names = new Map([...(await nodesBy(fixture.lab, "node1"))].map(([name, { ID }]) => [ID, name]));
  });
  afterEach(async () => {
    const all = (await cli().ok("service", "ls", "-q")).split("\n").filter((id) => id !== "");
    if (all.length > 0) await cli().ok("service", "rm", ...all);
    for (const node of names.values()) await cli().ok("node", "update", "--availability", "active", node);
    await until("all tasks are gone", async () => {
      const tasks = await fixture.lab.rest("node1").get<unknown[]>("/tasks");
      return tasks.length === 0;
    });
  });

  const create = (name: string, ...options: string[]) =>
    cli().ok("service", "create", "-d", "--no-resolve-image", "--name", name, ...options, "whoami");
  const tasks = (name: string) => runningTasks(fixture.lab, "node1", name) as Promise<Placed[]>;
  /** Names of the nodes of the running tasks, once there are `count` of them. */
  async function placed(name: string, count: number): Promise<string[]> {
    const found = await until(`${count} of ${name}`, async () => {
      const running = await tasks(name);
      return running.length === count && running;
    });
    return found.map(({ NodeID }) => names.get(NodeID)!).sort();
  }
  /** The errors of the pending tasks, once there are `count` of them. */
  async function refused(name: string, count: number): Promise<string> {
    const filters = JSON.stringify({ service: [name], "desired-state": ["running"] });
    const path = `/tasks?filters=${encodeURIComponent(filters)}`;
    const errs = await until(`${count} of ${name} have no place`, async () => {
      const all = await fixture.lab.rest("node1").get<Placed[]>(path);
      const words = all.flatMap(({ Status }) => (Status.State === "pending" ? (Status.Err ?? []) : []));
      return words.length === count && words;
    });
    return [...new Set(errs)].join(" / ");
  }
  const drain = (node: string) => cli().ok("node", "update", "--availability", "drain", node);

  it("lowers a CPU limit to the node's CPUs, and explains a cpuset that no node has", async () => {
    const { lab } = fixture;
    await create("wide", "--limit-cpu", "4096");
    const [node] = await placed("wide", 1);
    const id = await docker(lab, node).ok("ps", "-q", "--filter", "name=wide.");
    assert.equal(
      await docker(lab, node).ok("inspect", "-f", "{{.HostConfig.NanoCpus}}", id),
      `${await docker(lab, node).ok("info", "-f", "{{.NCPU}}")}000000000`,
    );
    const file = join(lab.dir, "pinned.yaml");
    const plan = (cpuset: string) => {
      writeFileSync(file, `{name: pinned, services: {web: {image: whoami, cpuset: "${cpuset}"}}}`);
      return creel(lab).run(["plan", "up", "-f", file]);
    };
    const { stdout, stderr } = await plan("8000");
    assert.match(stdout + stderr, /it needs the CPUs 8000 \(cpuset\), and the node has 0/);
    const possible = await plan("0");
    assert.doesNotMatch(possible.stdout + possible.stderr, /no suitable node/);
  });

  it("places a stack by its reservations, and keeps a crashed replica's room from waiting ones", async () => {
    const { lab } = fixture;
    const memory = Number(await cli().ok("info", "-f", "{{.MemTotal}}"));
    const share = (percent: number) => `${Math.floor((memory * percent) / 100)}`;
    const service = (percent: number, replicas: number) => ({
      image: "whoami",
      deploy: {
        replicas,
        restart_policy: { delay: "0s" },
        resources: { reservations: { memory: share(percent) } },
      },
    });
    const file = join(lab.dir, "full.yaml");
    writeFileSync(
      file,
      JSON.stringify({ name: "full", services: { api: service(40, 4), redis: service(75, 1) } }),
    );
    await creel(lab).ok("up", "--now", "-f", file);
    await create("queue", "--replicas", "2", "--reserve-memory", share(40));
    assert.match(await refused("queue", 2), /insufficient resources on 3 nodes/);
    const [before] = await tasks("full_redis");
    await creel(lab).ok("kill", "--signal", "KILL", "full_redis");
    await until("redis runs again", async () =>
      (await tasks("full_redis")).some(({ ID }) => ID !== before!.ID),
    );
    assert.deepEqual(await tasks("queue"), []);
    await creel(lab).ok("down", "--yes", "-f", file);
  });

  it("spreads the new replicas of a service with a volume, and keeps the first data in a scale-down", async () => {
    await create("files", "--mount", "source=files,target=/data");
    const home = await placed("files", 1);
    const { stderr } = await creel(fixture.lab).run(["service", "scale", "files=3"]);
    assert.match(stderr, /new replicas on other nodes start with an empty one/);
    assert.deepEqual(await placed("files", 3), ["node1", "node2", "node3"]);
    await creel(fixture.lab).ok("service", "scale", "files=1");
    assert.deepEqual(await placed("files", 1), home);
  });

  it("uses constraints, labels, spread preferences and the maximum per node", async () => {
    await cli().ok("node", "update", "--label-add", "zone=a", "node1");
    await cli().ok("node", "update", "--label-add", "zone=a", "--label-add", "disk=ssd", "node2");
    await cli().ok("node", "update", "--label-add", "zone=b", "node3");
    await create("zoned", "--replicas", "4", "--placement-pref", "spread=node.labels.zone");
    await create("ssd", "--replicas", "2", "--constraint", "node.labels.disk==ssd");
    await create(
      "other",
      "--replicas",
      "2",
      "--constraint",
      "node.hostname!=node2",
      "--constraint",
      "node.role==manager",
    );
    await create("few", "--replicas", "4", "--replicas-max-per-node", "1");
    await create("gold", "--constraint", "engine.labels.tier==gold", "--constraint", "node.hostname==node2");
    await create("none", "--constraint", "node.platform.os==plan9");
    const zoned = await placed("zoned", 4);
    assert.deepEqual(
      zoned.filter((node) => node === "node3"),
      ["node3", "node3"],
      `one zone of two has half of the tasks: ${zoned}`,
    );
    assert.deepEqual(await placed("ssd", 2), ["node2", "node2"]);
    assert.deepEqual(await placed("other", 2), ["node1", "node3"]);
    assert.deepEqual(await placed("gold", 1), ["node2"]);
    assert.deepEqual(await placed("few", 3), ["node1", "node2", "node3"]);
    assert.equal(await refused("few", 1), "no suitable node (max replicas per node limit exceed)");
    assert.equal(
      await refused("none", 1),
      "no suitable node (scheduling constraints not satisfied on 3 nodes)",
    );
  });

  it("prefers nodes near or away from another service, and explains it", async () => {
    await create("db", "--constraint", "node.hostname==node2");
    await create(
      "web",
      "--replicas",
      "3",
      "--replicas-max-per-node",
      "2",
      "--label",
      "creel.affinity.near=db",
    );
    await create("batch", "--replicas", "3", "--label", "creel.affinity.away=db");
    assert.equal((await placed("web", 3)).filter((node) => node === "node2").length, 2);
    assert.ok(!(await placed("batch", 3)).includes("node2"));
    const why = await creel(fixture.lab).run(["why", "web"]);
    assert.match(
      why.stdout,
      /web\.\d: prefers to run near db, but runs on node[13]: .*max replicas per node/,
    );
  });

  it("refuses an invalid constraint, and shows the position and a hint", async () => {
    for (const [constraint, word] of [
      ["node.rle==manager", /at character 1: key 'node\.rle' is unknown; the keys are node\.id/],
      ["node.role=manager", /at character 18: constraint expected one operator from ==, !=/],
    ] as const) {
      const { stderr } = await cli().fails(
        "service",
        "create",
        "--name",
        "x",
        "--constraint",
        constraint,
        "whoami",
      );
      assert.match(stderr, word);
      const body = {
        Name: "x",
        TaskTemplate: { ContainerSpec: { Image: "whoami" }, Placement: { Constraints: [constraint] } },
        Mode: { Replicated: { Replicas: 1 } },
      };
      await assert.rejects(fixture.lab.rest("node1").post("/services/create", body), /400|at character/);
    }
  });

  it("respects reservations, host ports and generic resources, and shows what is missing [long]", async () => {
    const [node] = await fixture.lab
      .rest("node1")
      .get<{ Description: { Resources: { MemoryBytes: number; GenericResources: unknown[] } } }[]>("/nodes");
    const { MemoryBytes, GenericResources } = node!.Description.Resources;
    assert.equal(GenericResources.length, 3);
    const most = String(Math.floor(MemoryBytes * 0.6));
    await create("big", "--replicas", "4", "--reserve-memory", most, "--limit-pids", "50");
    await create("port", "--replicas", "4", "--publish", "mode=host,published=9000,target=8080");
    await create("gpu", "--replicas", "7", "--generic-resource", "GPU=1", "--generic-resource", "SSD=1");
    await create("log", "--log-driver", "splunk");
    assert.deepEqual(await placed("big", 3), ["node1", "node2", "node3"]);
    assert.equal(await refused("big", 1), "no suitable node (insufficient resources on 3 nodes)");
    assert.deepEqual(await placed("port", 3), ["node1", "node2", "node3"]);
    assert.equal(await refused("port", 1), "no suitable node (host-mode port already in use on 3 nodes)");
    assert.equal(await refused("log", 1), "no suitable node (missing plugin on 3 nodes)");
    const why = await creel(fixture.lab).ok("why", "service", "big");
    assert.match(why, /needs \d+\.\d GiB of memory, largest free \d+\.\d GiB on node\d/);

    assert.equal(await inspected("big", "{{.HostConfig.PidsLimit}}"), "50");
    await placed("gpu", 6);
    const got = (await tasks("gpu")).map(({ NodeID, GenericResources: all = [] }) => {
      const named = all.flatMap(({ NamedResourceSpec }) => NamedResourceSpec?.Value ?? []);
      const counted = all.flatMap(({ DiscreteResourceSpec }) => DiscreteResourceSpec?.Value ?? []);
      assert.deepEqual([named.length, counted], [1, [1]]);
      return `${names.get(NodeID)} ${named}`;
    });
    assert.deepEqual(got.sort(), ["node1 g1", "node1 g2", "node2 g1", "node2 g2", "node3 g1", "node3 g2"]);
    const env = await inspected("gpu", "{{json .Config.Env}}");
    assert.match(env, /"DOCKER_RESOURCE_GPU=g[12]"/);
    assert.match(env, /"DOCKER_RESOURCE_SSD=1"/);
    await cli().ok("service", "rm", "gpu");
    await create("pair", "--generic-resource", "GPU=2", "--constraint", "node.hostname==node1");
    await placed("pair", 1);
    const [{ AssignedGenericResources }] = (await tasks("pair")) as [Placed];
    assert.deepEqual(
      AssignedGenericResources,
      ["g1", "g2"].map((Value) => ({ NamedResourceSpec: { Kind: "GPU", Value } })),
    );
    assert.match(await inspected("pair", "{{json .Config.Env}}"), /"DOCKER_RESOURCE_GPU=g1,g2"/);
  });

  it("assigns nothing to paused nodes, and avoids a node where a service keeps failing [long]", async () => {
    await create("still", "--replicas", "3");
    await placed("still", 3);
    await cli().ok("node", "update", "--availability", "pause", "node3");
    await cli().ok("service", "scale", "-d", "still=7");
    assert.equal((await placed("still", 7)).filter((node) => node === "node3").length, 1);
    await cli().ok("node", "update", "--availability", "active", "node3");

    const script = '[ "$NODE" = node3 ] && exit 1; trap "exit 0" TERM; sleep 10000 & wait';
    const options = ["--name", "picky", "--replicas", "9", "--restart-delay", "0s"];
    const env = ["--env", "NODE={{.Node.Hostname}}"];
    await cli().ok(
      "service",
      "create",
      "-d",
      "--no-resolve-image",
      ...options,
      ...env,
      "busybox",
      "sh",
      "-c",
      script,
    );
    await until("all run where they do not fail", async () => {
      const nodes = (await tasks("picky")).map(({ NodeID }) => names.get(NodeID));
      return nodes.length === 9 && !nodes.includes("node3");
    });
    const filters = JSON.stringify({ service: ["picky"], "desired-state": ["shutdown"] });
    const ended = await fixture.lab
      .rest("node1")
      .get<Placed[]>(`/tasks?filters=${encodeURIComponent(filters)}`);
    assert.ok(ended.length >= 5 && ended.every(({ NodeID }) => names.get(NodeID) === "node3"));
  });

  it("drain moves the only replica of a service without a failed request", async () => {
    await create("web", "--publish", `${PORT}:8080`, "--update-order", "stop-first");
    const [first] = await placed("web", 1);
    const others = fixture.lab.nodes.filter(({ name }) => name !== first);
    await until("the port answers everywhere", async () => {
      const probe = new Traffic([...fixture.lab.nodes], PORT, 5, 500);
      await new Promise((resolve) => setTimeout(resolve, 200));
      return (await probe.stop()).failures.length === 0;
    });
    const traffic = new Traffic(others, PORT, 5);
    await drain(first!);
    await until("it runs elsewhere, alone", async () => {
      const { containers } = await containersOn(first!);
      const now = await tasks("web");
      return containers === 0 && now.length === 1 && names.get(now[0]!.NodeID) !== first;
    });
    const duringDrain = traffic.total;
    await until("the new task has had requests", async () => traffic.total > duringDrain + 50);
    await traffic.stop();
    assert.ok(duringDrain > 0);
    assert.deepEqual(traffic.failures, []);
  });

  it("drain stops the old task first if the service's label says so [long]", async () => {
    await create("lone", "--label", "creel.drain=stop-first", "--stop-grace-period", "1s");
    const [first] = await placed("lone", 1);
    await drain(first!);
    let together = 0;
    await until("it runs elsewhere", async () => {
      const counts = await Promise.all([...names.values()].map(containersOn));
      together = Math.max(
        together,
        counts.reduce((sum, { containers }) => sum + containers, 0),
      );
      const now = await tasks("lone");
      return now.length === 1 && names.get(now[0]!.NodeID) !== first;
    });
    assert.equal(together, 1, "two of its containers ran at once");
  });

  it("rebalance moves the allowed number of tasks to a node that returned", async () => {
    await drain("node3");
    await create("web", "--replicas", "6", "--update-parallelism", "1");
    assert.equal((await placed("web", 6)).includes("node3"), false);
    await cli().ok("node", "update", "--availability", "active", "node3");
    const rebalance = (...options: string[]) =>
      creel(fixture.lab, "node2").ok("cluster", "rebalance", ...options);
    const plan = await rebalance("--dry-run");
    assert.equal(plan.split("\n").length, 1 + 2, plan);
    assert.match(plan, /web\.\d +node[12] +node3/);
    assert.equal((await placed("web", 6)).includes("node3"), false, "a dry run moves nothing");
    await rebalance("--max", "1");
    assert.deepEqual((await placed("web", 6)).filter((node) => node === "node3").length, 1);
    await rebalance("--max", "9");
    assert.deepEqual(await placed("web", 6), ["node1", "node1", "node2", "node2", "node3", "node3"]);
    assert.match(await rebalance("--max", "9"), /nothing to move/);
    const { stderr } = await creel(fixture.lab).fails("cluster", "rebalance", "--max", "0");
    assert.match(stderr, /Max|max/);
    assert.match((await creel(fixture.lab).fails("cluster", "rebalance")).stderr, /--max N/);
  });

  /** Inspects the service's container on the first node. */
  async function inspected(service: string, format: string): Promise<string> {
    const filter = `label=com.docker.swarm.service.name=${service}`;
    const [container] = (await cli().ok("ps", "-q", "--filter", filter)).split("\n");
    return await cli().ok("inspect", "--format", format, container!);
  }

  async function containersOn(node: string): Promise<{ containers: number }> {
    const found = await fixture.lab.rest(node).get<unknown[]>("/containers/json");
    return { containers: found.length };
  }
});
