import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { creel, docker } from "../../src/clients/cli.ts";
import { killNow, processIds, runningTasks } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { activateNodes, removeAll } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

describe("services and the resources of their nodes", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  before(() => loadTestImages(fixture.lab));
  afterEach(() => audit(fixture.lab));
  afterEach(async () => {
    await removeAll(fixture.lab, "service");
    await activateNodes(fixture.lab);
  });
  const cli = (node = "node1") => docker(fixture.lab, node);
  const create = (name: string, ...options: string[]) =>
    creel(fixture.lab).ok("service", "create", "-d", "--no-resolve-image", "--name", name, ...options);
  const running = (name: string, count = 1) =>
    until(`${name} runs`, async () => {
      const tasks = await runningTasks(fixture.lab, "node1", name);
      return tasks.length === count && tasks;
    });
  const onHost = (node: string, ...command: string[]) =>
    cli(node).run(["run", "--rm", "--network", "host", "busybox", ...command]);

  it("a port that a program of a node listens on is refused, and free once it has ended [long]", async () => {
    await cli("node2").ok(
      "run",
      "-d",
      "--name",
      "holder",
      "--network",
      "host",
      "busybox",
      "nc",
      "-ll",
      "-p",
      "8200",
      "-e",
      "cat",
    );
    const options = ["-d", "--no-resolve-image", "--name", "taken", "-p", "8200:8080", "whoami"];
    const reported = await until("the port is refused", async () => {
      const { code, stderr } = await cli().run(["service", "create", ...options]);
      if (code === 0) await cli().ok("service", "rm", "taken");
      return code !== 0 && stderr;
    });
    assert.match(reported, /port 8200\/tcp is in use by \w+ on node2 \(publish another port/);
    await cli("node2").ok("rm", "-f", "holder");
    await cli().ok("service", "create", ...options);
    await running("taken");
    await cli().ok("service", "rm", "taken");
  });

  it("a UDP client that keeps its source port is answered once the service is there, also after a crash [long]", async () => {
    const client = createSocket("udp4");
    let answers = 0;
    client.on("message", () => answers++);
    const { address } = fixture.lab.nodes[0]!;
    const sending = setInterval(() => client.send("hello", 5514, address, () => {}), 100);
    try {
      await new Promise((resolve) => setTimeout(resolve, 500));
      await create("syslog", "-p", "5514:8080/udp", "whoami");
      await running("syslog");
      await until("it is answered", async () => answers > 0);
      const [task] = await runningTasks(fixture.lab, "node1", "syslog");
      for (const { name } of fixture.lab.nodes) {
        const pid = (await processIds(fixture.lab, name)).get(`/syslog.1.${task!.ID}`);
        if (pid !== undefined) killNow(fixture.lab, name, pid);
      }
      await until("another task runs", async () => {
        const [other] = await runningTasks(fixture.lab, "node1", "syslog");
        return other !== undefined && other.ID !== task!.ID;
      });
      answers = 0;
      await until("it is answered again", async () => answers > 0);
    } finally {
      clearInterval(sending);
      client.close();
    }
    await cli().ok("service", "rm", "syslog");
  });

  it("a port published on 127.0.0.1 is closed to other hosts, also after an update by docker", async () => {
    await create("local", "-p", "127.0.0.1:8300:8080", "whoami");
    await running("local");
    assert.match(await creel(fixture.lab).ok("service", "ls"), / 127\.0\.0\.1:8300->8080\/tcp$/m);
    const [first, second] = fixture.lab.nodes;
    const check = async () => {
      for (const { name } of [first!, second!])
        await until(
          `${name} answers itself`,
          async () => (await onHost(name, "wget", "-qO-", "http://127.0.0.1:8300/")).code === 0,
        );
      await assert.rejects(fetch(`http://${first!.address}:8300/`, { signal: AbortSignal.timeout(1_000) }));
    };
    await check();
    await cli().ok("service", "update", "-d", "--label-add", "a=b", "local");
    await check();
    await cli().ok("service", "rm", "local");
  });

  it("exec, cp and top reach a service's task on any node", async () => {
    await create(
      "far",
      "--constraint",
      "node.hostname==node2",
      "--hostname",
      "far-away",
      "busybox",
      "sleep",
      "1234",
    );
    await running("far");
    const on = creel(fixture.lab);
    assert.equal(await on.ok("exec", "far", "hostname"), "far-away");
    const echoed = await on.run(["exec", "-i", "far.1", "sh", "-c", "cat; exit 7"], { input: "text" });
    assert.deepEqual([echoed.code, echoed.stdout], [7, "text"]);
    assert.match(await on.ok("top", "far"), /sleep 1234/);
    const dir = mkdtempSync(join(tmpdir(), "ce-cp-"));
    try {
      writeFileSync(join(dir, "a"), "sent");
      await on.ok("cp", join(dir, "a"), "far:/tmp/b");
      await on.ok("cp", "far:/tmp/b", join(dir, "c"));
      assert.equal(readFileSync(join(dir, "c"), "utf8"), "sent");
    } finally {
      rmSync(dir, { recursive: true });
    }
    assert.match((await on.fails("exec", "--privileged", "far", "id")).stderr, /only possible on the node/);
    await cli().ok("run", "-d", "--name", "far", "--hostname", "near", "busybox", "sleep", "1000");
    assert.equal(await on.ok("exec", "far", "hostname"), "near", "a container of this node comes first");
    await cli().ok("rm", "-f", "far");
    assert.match((await on.fails("exec", "nobody", "id")).stderr, /No such container: nobody/);
    await cli().ok("service", "rm", "far");
  });

  it("restart, kill and stats take a service or one of its replicas", async () => {
    const on = creel(fixture.lab);
    const script = 'trap "echo reloaded" HUP; trap exit TERM; while :; do sleep 0.1; done';
    await create("app", "--replicas", "2", "--update-monitor", "1s", "busybox", "sh", "-c", script);
    await running("app", 2);
    const tasks = async () =>
      (
        await on.ok("service", "ps", "-f", "desired-state=running", "--format", "{{.Name}} {{.ID}}", "app")
      ).split("\n");
    const reloads = (count: number) =>
      until(
        `${count} reloads`,
        async () => (await on.ok("service", "logs", "app")).match(/reloaded/g)?.length === count,
      );
    const before = await tasks();

    assert.match((await on.fails("kill", "app")).stderr, /a service needs an explicit signal/);
    assert.equal(await on.ok("kill", "--signal", "HUP", "app"), "app.1\napp.2");
    await reloads(2);
    assert.equal(await on.ok("kill", "-s", "HUP", "app.2"), "app.2");
    await reloads(3);
    assert.match((await on.fails("kill", "-s", "NOPE", "app")).stderr, /cannot signal app\.1: .*NOPE/);
    assert.deepEqual(await tasks(), before);

    assert.match(await on.ok("restart", "app.2"), /^Restarting app\.2\n.*converged$/s);
    const after = await tasks();
    assert.deepEqual([after[0] === before[0], after[1] === before[1], after.length], [true, false, 2]);
    assert.match((await on.fails("restart", "app.3")).stderr, /app has no replica 3/);
    assert.match(await on.ok("stats", "app"), /^NAME +TASKS .*\napp +\d /);

    const output = await on.ok("service", "update", "--force", "app");
    assert.match(output, /^app\n(\d of 2 tasks running, \d updated.*\n){1,2}verify: Service app converged$/);

    await on.fails("service", "update", "--user", "nosuch", "--update-failure-action", "rollback", "app");
    assert.match(await on.ok("restart", "app.1"), /converged$/, "an earlier rollback is not its failure");

    await cli().ok("run", "-d", "--name", "app", "busybox", "sleep", "1000");
    assert.match(await on.ok("stats", "--no-stream", "app"), /^CONTAINER ID/);
    assert.equal(await on.ok("kill", "app"), "app", "a container of this node comes first");
    await cli().ok("rm", "-f", "app");
  });

  it("templates get the labels of the task's node", async () => {
    const on = creel(fixture.lab);
    const zone = '{{index .Node.Labels "zone"}}';
    await on.ok("node", "update", "--label-add", "zone=eu", "node2");
    const config = ["config", "create", "--template-driver", "golang", "zone", "-"];
    assert.equal((await on.run(config, { input: `in ${zone}` })).code, 0);
    const templates = ["-e", `ZONE=${zone}`, "-e", "RACK={{.Node.Labels.rack}}", "--hostname", `at-${zone}`];
    const options = [...templates, "--config", "zone", "--constraint", "node.hostname==node2", "--init"];
    await create("zoned", ...options, "busybox", "sleep", "1000");
    const [task] = await running("zoned");
    const shown = () => on.ok("exec", "zoned", "sh", "-c", 'echo "$ZONE [$RACK] $(hostname) $(cat /zone)"');
    assert.equal(await shown(), "eu [] at-eu in eu");

    await on.ok("node", "update", "--label-add", "zone=us", "node2");
    const typo = await on.fails("service", "update", "--dry-run", "--env-add", "A={{.Node.Lables}}", "zoned");
    assert.match(typo.stderr, /unknown field \.Node\.Lables/);
    assert.equal(await shown(), "eu [] at-eu in eu");
    assert.equal((await running("zoned"))[0]?.ID, task?.ID);
    await on.ok("restart", "zoned.1");
    assert.equal(await shown(), "us [] at-us in us");
    await on.ok("node", "update", "--label-rm", "zone", "node2");
    await on.ok("service", "rm", "zoned");
    await on.ok("config", "rm", "zone");
  });

  it("a service is told that it cannot use a local network", async () => {
    await cli().ok("network", "create", "near");
    const { stderr } = await creel(fixture.lab).fails("service", "create", "--network", "near", "whoami");
    assert.match(stderr, /network near exists only on this node.*--driver overlay/);
    await cli().ok("network", "rm", "near");
  });

  it("node drain --wait says what it waits for", async () => {
    const on = creel(fixture.lab);
    await create("slow", "--mode", "global", "--stop-grace-period", "5s", "busybox", "sleep", "1000");
    await running("slow", 2);
    const { stderr } = await on.fails("node", "drain", "--wait", "--timeout", "1s", "node2");
    assert.match(stderr, /^Waiting for the tasks on node2 .*tasks still run there \(slow\.node2\)/s);
  });

  it("node ls follows a renamed host [long]", async () => {
    const rename = async (name: string) => {
      assert.equal(fixture.lab.exec("node2", ["hostname", name]).code, 0);
      await until(`a node is named ${name}`, async () =>
        (await cli().ok("node", "ls", "--format", "{{.Hostname}}")).split("\n").includes(name),
      );
    };
    try {
      await rename("renamed");
    } finally {
      await rename("node2");
    }
  });

  it("info says how long the certificates of nodes last", async () => {
    assert.match(await creel(fixture.lab).ok("info"), /^ Node Certificate Expiry: 3 months$/m);
  });

  it("exec names the task's node if that does not answer [long]", async () => {
    await create("cut", "--constraint", "node.hostname==node2", "--init", "busybox", "sleep", "1234");
    await running("cut");
    fixture.lab.cut("node2");
    try {
      const { stderr } = await creel(fixture.lab).fails("exec", "cut", "true");
      assert.match(stderr, /cannot reach node2: /);
    } finally {
      fixture.lab.heal("node2");
    }
    await until("it answers", async () => (await creel(fixture.lab).run(["exec", "cut", "true"])).code === 0);
  });

  it("host names of tasks resolve on every node", async () => {
    await cli().ok("network", "create", "-d", "overlay", "names");
    await create(
      "alpha",
      "--network",
      "names",
      "--hostname",
      "alpha-{{.Task.Slot}}",
      "--constraint",
      "node.hostname==node1",
      "whoami",
    );
    await create(
      "ask",
      "--network",
      "names",
      "--constraint",
      "node.hostname==node2",
      "busybox",
      "sleep",
      "1000",
    );
    await running("alpha");
    await running("ask");
    const [container] = (
      await cli("node2").ok("ps", "-q", "--filter", "label=com.docker.swarm.service.name=ask")
    ).split("\n");
    await until(
      "it resolves",
      async () =>
        (await cli("node2").run(["exec", container!, "wget", "-qO-", "http://alpha-1:8080/"])).code === 0,
    );
    await cli().ok("service", "rm", "alpha", "ask");
    await until("the network is free", async () => (await cli().run(["network", "rm", "names"])).code === 0);
  });

  it("a service waits for the node with its volume, and plan and why say so", async () => {
    const write = "cat /proc/sys/kernel/random/uuid >> /data/log; cat /data/log; sleep 1000";
    await create(
      "db",
      "--mount",
      "type=volume,source=state,target=/data",
      "--stop-signal",
      "KILL",
      "busybox",
      "sh",
      "-c",
      write,
    );
    const [task] = await running("db");
    const node = await cli().ok("node", "inspect", "--format", "{{.Description.Hostname}}", task!.NodeID);
    const expected = new RegExp(`the data of volume state is on ${node}`);
    assert.match((await creel(fixture.lab).run(["plan", "node", "drain", node])).stdout, expected);
    await creel(fixture.lab).ok("node", "drain", node);
    await until("it waits", async () => expected.test(await creel(fixture.lab).ok("why", "service", "db")));
    assert.match(await cli().ok("service", "ps", "--no-trunc", "db"), expected);
    await cli().ok("node", "update", "--availability", "active", node);
    const [again] = await running("db");
    assert.equal(again!.NodeID, task!.NodeID);
    await until("it has its data", async () => {
      const logs = await cli().ok("service", "logs", "--raw", "db");
      return new Set(logs.split("\n")).size === 2;
    });
    await cli().ok("service", "rm", "db");
    await until(
      "its volume is free",
      async () => (await cli(node).run(["volume", "rm", "state"])).code === 0,
    );
  });

  it("apparmor=unconfined reaches a service's containers, also after docker's update [long]", async () => {
    await create("free", "--security-opt", "apparmor=unconfined", "busybox", "sleep", "1000");
    await cli().ok("service", "update", "-d", "--label-add", "a=1", "free");
    const mode = "{{.Spec.TaskTemplate.ContainerSpec.Privileges.AppArmor.Mode}}";
    assert.equal(await cli().ok("service", "inspect", "--format", mode, "free"), "disabled");
    await running("free");
    const [task] = await runningTasks(fixture.lab, "node1", "free");
    const node = await cli().ok("node", "inspect", "--format", "{{.Description.Hostname}}", task!.NodeID);
    const id = await cli(node).ok("ps", "-q", "--filter", `label=com.docker.swarm.task.id=${task!.ID}`);
    assert.equal(await cli(node).ok("inspect", "--format", "{{.AppArmorProfile}}", id), "unconfined");
    // a profile that no host has is refused, or ignored with a warning where there is no AppArmor
    const { stderr } = await cli(node).run([
      "run",
      "--rm",
      "--security-opt",
      "apparmor=none",
      "busybox",
      "true",
    ]);
    assert.match(stderr, /profile none is (ignored|not loaded)/);
  });

  it("options that give access to the nodes work once the cluster allows them", async () => {
    const options = [
      "--privileged",
      "--pid",
      "host",
      "--shm-size",
      "32m",
      "--device",
      "/dev/null:/dev/nothing",
    ];
    const { stderr } = await creel(fixture.lab).fails(
      "service",
      "create",
      "--name",
      "agent",
      ...options,
      "busybox",
    );
    assert.match(
      stderr,
      /does not allow host access for services \(privileged, device \/dev\/null, pid=host\)/,
    );
    await creel(fixture.lab).ok("swarm", "update", "--host-access=true");
    await create("agent", ...options, "busybox", "sleep", "1000");
    await running("agent");
    await cli().ok("service", "update", "-d", "--env-add", "A=1", "agent");
    const format =
      "{{.HostConfig.Privileged}} {{.HostConfig.PidMode}} {{.HostConfig.ShmSize}} {{len .HostConfig.Devices}}";
    const inspected = async (service: string) => {
      const [task] = await runningTasks(fixture.lab, "node1", service);
      if (!task) return "";
      const node = await cli().ok("node", "inspect", "--format", "{{.Description.Hostname}}", task.NodeID);
      const filter = ["--filter", `label=com.docker.swarm.task.id=${task.ID}`];
      const id = await cli(node).ok("ps", "-q", ...filter);
      return cli(node).ok("inspect", "--format", `${format} {{.Config.Env}}`, id);
    };
    await until("docker's update keeps them", async () => {
      const found = await inspected("agent");
      return found.startsWith("true host 33554432 1 ") && found.includes("A=1");
    });
    const keys = ["image: busybox", "command: sleep 1000", "privileged: true", "pid: host", "shm_size: 32m"];
    const input = `services:\n  agent:\n    ${[...keys, "devices: ['/dev/null:/dev/nothing']"].join("\n    ")}\n`;
    const deployed = await creel(fixture.lab).run(["stack", "deploy", "-d", "-c", "-", "host"], { input });
    assert.equal(deployed.code, 0, deployed.stderr);
    await until("a compose file has the same keys", async () =>
      (await inspected("host_agent")).startsWith("true host 33554432 1 "),
    );
    await cli().ok("stack", "rm", "host");
    await cli().ok("service", "rm", "agent");
    await creel(fixture.lab).ok("swarm", "update", "--host-access=false");
  });

  it("a program of a node that joins later keeps its port, and why says so [long]", async () => {
    const { address } = fixture.lab.nodes[0]!;
    await cli("node2").ok("swarm", "leave");
    try {
      await until("node2 is removed", async () => (await cli().run(["node", "rm", "node2"])).code === 0);
      await create("early", "-p", "8600:8080", "whoami");
      await running("early");
      const listen = ["nc", "-ll", "-p", "8600", "-e", "echo", "program"];
      await cli("node2").ok("run", "-d", "--name", "listener", "--network", "host", "busybox", ...listen);
    } finally {
      const token = await cli().ok("swarm", "join-token", "-q", "worker");
      await cli("node2").ok("swarm", "join", "--token", token, `${address}:2377`);
    }
    await until("why names the program", async () =>
      /node2 does not serve port 8600\/tcp: it is in use by nc/.test(
        await creel(fixture.lab).ok("why", "service", "early"),
      ),
    );
    const ask = ["sh", "-c", `nc ${fixture.lab.node("node2").address} 8600 </dev/null`];
    assert.equal((await onHost("node1", ...ask)).stdout, "program\n");
    await cli("node2").ok("rm", "-f", "listener");
    await cli().ok("service", "rm", "early");
  });
});
