import assert from "node:assert/strict";
import { requestWhoami, sendRequests } from "../../tools/src/demo/requests.ts";
import { converged, wantedTasks } from "../../tools/src/demo/service.ts";
import { creel, docker } from "../src/clients/cli.ts";
import { loadTestImages } from "../src/images/images.ts";
import { audit } from "../src/inspect/audit.ts";
import { removeServices } from "../src/lab/cleanup.ts";
import { nodesReady, replicasAnswer, restartLostNodes } from "../src/lab/cluster-setup.ts";
import { useLab } from "../src/lab/fixture.ts";
import { eventually, until } from "../src/wait.ts";

const ENV = ["--env", "TASK={{.Task.Name}}", "--env", "NODE={{.Node.Hostname}}"];

describe("a service on three nodes", () => {
  const fixture = useLab({ nodes: 3 });
  const on = (node = "node1") => docker(fixture.lab, node);
  before(() => loadTestImages(fixture.lab));
  afterEach(async () => {
    await restartLostNodes(fixture.lab);
    await nodesReady(fixture.lab);
    await audit(fixture.lab);
    await removeServices(fixture.lab);
    await assertNodesClean();
  });

  const idOf = (name: string, via = "node1") => on(via).ok("service", "inspect", "--format", "{{.ID}}", name);
  const hosts = () => fixture.lab.nodes.map(({ name, address }) => ({ name, address }));

  async function createWeb(replicas: number): Promise<void> {
    const options = ["--replicas", String(replicas), "-p", "8080:8080", "--update-monitor", "2s", ...ENV];
    const id = await on().ok("service", "create", "-d", "--name", "web", ...options, "whoami");
    await converged(fixture.lab.rest("node1"), id, replicas);
    await replicasAnswer(fixture.lab, 8080, replicas);
  }

  async function assertNodesClean(): Promise<void> {
    await until("no container", async () => {
      for (const { name } of fixture.lab.nodes)
        if ((await docker(fixture.lab, name).ok("ps", "-aq")) !== "") return false;
      return true;
    });
    for (const { name } of fixture.lab.nodes) {
      await until(`${name} is clean`, async () => {
        const mounts = fixture.lab.exec(name, ["cat", "/proc/self/mounts"]).stdout.split("\n");
        return (
          mounts.filter((line) => line.startsWith("overlay") && line.includes(fixture.lab.dir)).length === 0
        );
      });
    }
  }

  it("is distributed over the nodes, published on each, and answered by all replicas [main]", async () => {
    await on().ok(
      "service",
      "create",
      "--name",
      "web",
      "--replicas",
      "3",
      "--publish",
      "8080:8080",
      ...ENV,
      "whoami",
    );
    const tally = await sendRequests(hosts(), 8080, 60);
    assert.equal(tally.failed, 0);
    assert.equal(tally.tasks.size, 3);
    assert.deepEqual([...tally.tasks.values()].sort(), ["node1", "node2", "node3"]);
    for (const [task, row] of tally.counts) {
      for (const host of hosts())
        assert.ok((row.get(host.name) ?? 0) > 0, `${task} never answered through ${host.name}`);
    }
  });

  it("is balanced in turn, by the client's address, or on each node", async () => {
    await createWeb(3);
    /** For each node, the nodes of the tasks that answer three connections to it. */
    const answers = async (): Promise<string[]> => {
      const tallies = await Promise.all(hosts().map((host) => sendRequests([host], 8080, 3)));
      return tallies.map(({ tasks }) => [...tasks.values()].sort().join());
    };
    const everywhere = "node1,node2,node3";
    await eventually("round robin", async () => {
      for (let round = 0; round < 3; round++)
        assert.deepEqual(await answers(), [everywhere, everywhere, everywhere]);
    });
    await on().ok("service", "update", "-d", "--label-add", "creel.balance=local", "web");
    await eventually("local first", async () =>
      assert.deepEqual(await answers(), ["node1", "node2", "node3"]),
    );
    await on().ok("service", "update", "-d", "--label-add", "creel.balance=sticky", "web");
    await eventually("sticky", async () => assert.match((await answers()).join(" "), /^(node\d) \1 \1$/));
  });

  it("sees the client's address, also through a node without a replica", async () => {
    await on().ok(
      "service",
      "create",
      "--name",
      "one",
      "--publish",
      "8081:8080",
      "--constraint",
      "node.hostname==node2",
      ...ENV,
      "whoami",
    );
    const bridge = hosts()[0]!.address.replace(/\.\d+$/, ".1");
    for (const host of hosts()) {
      const answer = await requestWhoami(host.address, 8081);
      assert.equal(answer.node, "node2");
      assert.equal(answer.client?.split(":")[0], bridge, `through ${host.name}`);
    }
    await on().ok("service", "rm", "one");
  });

  it("is scaled from another manager, and docker's progress ends", async () => {
    await createWeb(3);
    const said = await on("node2").ok("service", "scale", "web=6");
    assert.match(said, /web scaled to 6/);
    assert.match(said, /converged/);
    assert.equal((await sendRequests(hosts(), 8080, 60)).tasks.size, 6);
    await on("node3").ok("service", "scale", "web=2");
    assert.equal((await wantedTasks(fixture.lab.rest("node1"), await idOf("web"))).length, 2);
    const tally = await sendRequests(hosts(), 8080, 40);
    assert.deepEqual([tally.failed, tally.tasks.size], [0, 2]);
  });

  it("is shown by ls, inspect, ps and logs", async () => {
    await createWeb(2);
    assert.match(
      await on().ok("service", "ls", "--format", "{{.Name}} {{.Mode}} {{.Replicas}} {{.Ports}}"),
      /^web replicated 2\/2 \*:8080->8080\/tcp$/m,
    );
    const ps = (
      await on().ok(
        "service",
        "ps",
        "--filter",
        "desired-state=running",
        "--format",
        "{{.Name}} {{.CurrentState}} {{.Error}}",
        "web",
      )
    ).split("\n");
    assert.equal(ps.length, 2);
    for (const line of ps) assert.match(line, /^web\.\d Running/);
    const logs = await on().run(["service", "logs", "web"]);
    assert.equal(logs.code, 0, logs.stderr);
    assert.match(logs.stdout, /web\.\d+\.[0-9a-z]{12}@node\d\s+\| whoami: .* listens on port 8080/);
  });

  it("is reachable from other services by name and by virtual address [main]", async () => {
    await on().ok("network", "create", "-d", "overlay", "app");
    await on().ok(
      "service",
      "create",
      "-q",
      "--name",
      "back",
      "--replicas",
      "3",
      "--network",
      "app",
      ...ENV,
      "whoami",
    );
    const script =
      "for i in $(seq 1 30); do wget -qO- http://back:8080/; done; nslookup tasks.back; sleep 1000";
    await on().ok(
      "service",
      "create",
      "-q",
      "--name",
      "front",
      "--init",
      "--network",
      "app",
      "busybox",
      "sh",
      "-c",
      script,
    );
    const seen = await until("the requests", async () => {
      const text = await on().ok("service", "logs", "--raw", "front");
      return (text.match(/^task: back/gm) ?? []).length >= 30 && /tasks\.back/.test(text) && text;
    });
    assert.equal(new Set([...seen.matchAll(/^task: (back\.\d)/gm)].map((match) => match[1])).size, 3);
    assert.equal(
      new Set([...seen.matchAll(/Address(?: \d+)?: (10\.0\.\d+\.\d+)/g)].map((match) => match[1])).size,
      3,
    );
    await on().ok("service", "rm", "front", "back");
    await until("removal", async () => (await on().run(["network", "rm", "app"])).code === 0);
  });

  it("replaces a task that has exited [long]", async () => {
    await createWeb(2);
    const rest = fixture.lab.rest("node1");
    const id = await idOf("web");
    await requestWhoami(hosts()[0]!.address, 8080);
    const before = new Set((await wantedTasks(rest, id)).map((task) => task.ID));
    await fetch(`http://${hosts()[0]!.address}:8080/exit/3`).catch(() => {});
    await until("a new task", async () => {
      const tasks = await wantedTasks(rest, id);
      return (
        tasks.some((task) => !before.has(task.ID)) &&
        tasks.filter((task) => task.Status.State === "running").length === 2
      );
    });
    assert.match(
      await on().ok("service", "ps", "--no-trunc", "--format", "{{.CurrentState}} {{.Error}}", "web"),
      /Failed.*task: non-zero exit \(3\)/,
    );
  });

  it("is updated to another spec and rolled back [long]", async () => {
    await createWeb(2);
    await on().ok("service", "update", "-q", "--env-add", "ROUND=2", "web");
    const answer = async () => (await fetch(`http://${hosts()[1]!.address}:8080/env/ROUND`)).text();
    assert.equal(await answer(), "2");
    await on().ok("service", "rollback", "-q", "web");
    assert.equal(await answer(), "");
  });

  it("runs on other nodes when a node is lost, and keeps answering [main]", async () => {
    const rest = fixture.lab.rest("node1");
    await createWeb(6);
    await fixture.lab.kill("node3");
    await until("replacement", async () => {
      const ids = await fixture.lab
        .rest("node1")
        .get<{ ID: string; Description: { Hostname: string } }[]>("/nodes");
      const lost = ids.find((node) => node.Description.Hostname === "node3")?.ID;
      const tasks = await wantedTasks(rest, await idOf("web"));
      return tasks.filter((task) => task.Status.State === "running" && task.NodeID !== lost).length === 6;
    });
    const tally = await sendRequests(hosts().slice(0, 2), 8080, 60);
    assert.deepEqual([tally.failed, tally.tasks.size], [0, 6]);
    await fixture.lab.restart("node3");
    await until("node3 is back", async () =>
      (await on().ok("node", "ls", "--format", "{{.Hostname}} {{.Status}}")).includes("node3 Ready"),
    );
    await converged(rest, await idOf("web"), 6);
    const again = await until("node3 answers", async () => {
      const tried = await sendRequests([hosts()[2]!], 8080, 10);
      return tried.failed === 0 && tried;
    });
    assert.ok(again.tasks.size > 1);
  });

  it("is not created on a network that is removed at the same moment", async () => {
    const rest = fixture.lab.rest("node1");
    for (let round = 0; round < 20; round++) {
      const name = `race${round}`;
      await rest.post("/networks/create", { Name: name, Driver: "overlay" });
      const TaskTemplate = { ContainerSpec: { Image: "whoami" }, Networks: [{ Target: name }] };
      const [created, removed] = await Promise.allSettled([
        rest.post("/services/create", { Name: name, TaskTemplate, Mode: { Replicated: { Replicas: 0 } } }),
        fixture.lab.rest("node2").delete(`/networks/${name}`),
      ]);
      assert.notEqual(created.status, removed.status, JSON.stringify([created, removed]));
      if (created.status === "rejected") continue;
      await rest.delete(`/services/${name}`);
      await rest.delete(`/networks/${name}`);
    }
  });

  it("is kept when another manager becomes the leader", async () => {
    await createWeb(6);
    const leader = async (via: string) => {
      const lines = (await on(via).ok("node", "ls", "--format", "{{.Hostname}} {{.ManagerStatus}}")).split(
        "\n",
      );
      return lines.find((line) => line.endsWith("Leader"))!.split(" ")[0]!;
    };
    const old = await leader("node1");
    const other = ["node1", "node2", "node3"].find((name) => name !== old)!;
    await fixture.lab.kill(old);
    // a write that reads nothing first, so that it is forwarded to the dead leader
    await fixture.lab.rest(other).post("/configs/create", { Name: "elected", Data: btoa("1") });
    assert.notEqual(await leader(other), old);
    await on(other).ok("config", "rm", "elected");
    await on(other).ok("service", "scale", "-d", "web=4");
    await converged(fixture.lab.rest(other), await idOf("web", other), 4);
    await fixture.lab.restart(old);
  });

  it("refuses invalid input with Docker's errors, and leaves nothing [long]", async () => {
    await createWeb(1);
    const cli = on();
    const said = async (...args: string[]) => (await cli.fails(...args)).stderr;
    assert.match(
      await said("service", "create", "--name", "web", "whoami"),
      /name conflicts with an existing object/,
    );
    assert.match(
      await said("service", "create", "--name", "-bad-", "whoami"),
      /name must be valid|invalid name/,
    );
    assert.match(
      await said("service", "create", "--name", "p", "--publish", "8080:8080", "whoami"),
      /port '8080' is already in use by service 'web'/,
    );
    assert.match(
      await said("service", "create", "--name", "n", "--network", "nothing", "whoami"),
      /network nothing not found/,
    );
    assert.match(
      await said("service", "create", "--name", "c", "--constraint", "node.color~blue", "whoami"),
      /constraint/,
    );
    assert.match(await said("service", "inspect", "nothing"), /no such service: nothing/i);
    assert.match(await said("service", "scale", "nothing=2"), /not found|no such service/i);
    assert.deepEqual((await cli.ok("service", "ls", "--format", "{{.Name}}")).split("\n"), ["web"]);
    const pending = ["service", "create", "-d", "--name", "huge", "--reserve-memory", "900g", "whoami"];
    await cli.ok(...pending);
    await until("a cause", async () =>
      /no suitable node \(insufficient resources on 3 nodes\)/.test(
        await cli.ok("service", "ps", "--no-trunc", "--format", "{{.Error}}", "huge"),
      ),
    );
    await cli.ok("service", "rm", "huge");
    await cli.ok("service", "create", "-d", "--name", "unknown", "--no-resolve-image", "no-such-image:1");
    await until("a cause", async () =>
      /No such image: no-such-image:1/.test(
        await cli.ok("service", "ps", "--no-trunc", "--format", "{{.Error}}", "unknown"),
      ),
    );
    await cli.ok("service", "rm", "unknown");
  });

  it("is inspected without the sections that its client has left out [long]", async () => {
    const rest = fixture.lab.rest("node1");
    for (const given of [{}, { Resources: {} }, { Resources: { Limits: {} }, Placement: {} }]) {
      const TaskTemplate = { ContainerSpec: { Image: "whoami" }, ...given };
      await rest.post("/services/create", {
        Name: "raw",
        TaskTemplate,
        Mode: { Replicated: { Replicas: 0 } },
      });
      const { Spec } = await rest.get<{ Spec: { TaskTemplate: Record<string, unknown> } }>("/services/raw");
      assert.deepEqual(
        [Spec.TaskTemplate.Resources, Spec.TaskTemplate.Placement],
        [given.Resources, given.Placement],
      );
      await on().ok("service", "rm", "raw");
    }
  });

  it("is managed by creel with the same options [long]", async () => {
    const cli = creel(fixture.lab, "node2");
    assert.match(
      await cli.ok(
        "service",
        "create",
        "--name",
        "two",
        "--replicas",
        "2",
        "-p",
        "8082:8080",
        "-e",
        "TASK={{.Task.Name}}",
        "whoami",
      ),
      /Service two converged/,
    );
    assert.match(await cli.ok("service", "scale", "two=3"), /two scaled to 3/);
    assert.match(
      await cli.ok("service", "ls"),
      /^\w+ +two +replicated +3\/3 +whoami(?::latest)?\S* +\*:8082->8080\/tcp$/m,
    );
    assert.equal((await cli.ok("service", "ps", "-q", "two")).split("\n").length, 3);
    assert.match(await cli.ok("node", "ls"), /node1 +Ready +Active +(Leader|Reachable)/);
    assert.match(await cli.ok("service", "logs", "two"), /listens on port 8080/);
    assert.match(
      (await cli.fails("service", "create", "--no-such-flag", "whoami")).stderr,
      /unknown option '--no-such-flag'/,
    );
    assert.equal(await cli.ok("service", "rm", "two"), "two");
    const run = await cli.run(["run", "--rm", "busybox", "sh", "-c", "echo hello; exit 4"]);
    assert.deepEqual([run.code, run.stdout], [4, "hello\n"]);
    assert.match(await cli.ok("network", "ls"), /ingress +overlay +swarm/);
    assert.match(await cli.ok("images"), /^whoami +latest/m);
    assert.match(await cli.ok("info"), /Swarm: active/);
  });

  it("leaves nothing on the nodes when it is removed", async () => {
    await createWeb(4);
    await on().ok("service", "rm", "web");
    await assertNodesClean();
  });
});
