import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { connect } from "nats";
import { root } from "../../tools/src/root.ts";
import { cliFor, creel, docker } from "../src/clients/cli.ts";
import { Project } from "../src/clients/project.ts";
import { killProgram, leader } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { useLab } from "../src/lab/fixture.ts";
import { TestAuthority } from "../src/servers/certificates.ts";
import { NatsServer } from "../src/servers/nats.ts";
import { until } from "../src/wait.ts";

/** Prints a number about ten times a second. */
const COUNT = "i=0; while true; do echo n=$i; i=$((i+1)); sleep 0.1; done";

interface Event {
  Type: string;
  Action: string;
  Actor: { ID: string };
  time: number;
}

describe("events, logs and stats on NATS", () => {
  const dir = mkdtempSync(join(tmpdir(), "ce-bus-"));
  const configFile = join(dir, "daemon.json");
  before(() => writeFileSync(configFile, "{}"));
  const fixture = useLab({ nodes: 3, flags: ["--config-file", configFile] });
  after(() => rmSync(dir, { recursive: true, force: true }));
  before(() => loadTestImages(fixture.lab));
  const on = (node = "node1") => docker(fixture.lab, node);
  const warnings = (node: string) => on(node).ok("info", "--format", "{{.Warnings}}");

  /** Sets the servers on all nodes. */
  function reload(bus: string): void {
    const { lab } = fixture;
    writeFileSync(configFile, JSON.stringify({ bus, "bus-opts": { "stats-interval": "1s" } }));
    for (const { name } of lab.nodes) {
      const { code } = lab.exec(name, ["sh", "-c", `kill -HUP $(cat ${join(lab.dir, name, "creeld.pid")})`]);
      assert.equal(code, 0);
    }
  }

  /** Sets the servers on all nodes, and waits until they are connected. */
  async function publishTo(bus: string): Promise<void> {
    reload(bus);
    for (const { name } of fixture.lab.nodes)
      await until(`${name} is connected`, async () => !(await warnings(name)).includes("bus nats:"));
  }

  /** Checks that no task's numbers are missing or out of order. Returns the last ones. */
  function assertComplete(output: string, from = 0): Map<string, number> {
    const next = new Map<string, number>();
    for (const [, task, number] of output.matchAll(/^(\S+?):? +(?:\| )?n=(\d+)$/gm)) {
      const wanted = next.get(task!) ?? from;
      // after a crash of creeld, lines may come twice
      assert.ok(Number(number) <= wanted, `${task}: ${number} after ${wanted - 1}`);
      next.set(task!, Math.max(wanted, Number(number) + 1));
    }
    return next;
  }

  it("have each event of the cluster once, all lines of all nodes, and no secret, also if the leader is killed [long]", async () => {
    const { lab } = fixture;
    const server = new NatsServer(lab, "node1", 4222);
    await server.start(server.jetStream());
    const url = `nats://${server.address}`;
    await publishTo(url);
    const since = String(Date.now() / 1000);
    await on().run(["secret", "create", "key", "-"], { input: "a-secret-value" });
    const options = ["--secret", "key", "--env", "PASSWORD=hunter2", "--replicas", "3", "--detach"];
    const command = ["busybox", "sh", "-c", COUNT];
    await on().ok("service", "create", "--name", "talk", ...options, ...command);
    await until("three tasks", async () => {
      const tasks = await on().ok("service", "ps", "talk", "--format", "{{.CurrentState}}");
      return tasks.split("\n").filter((state) => state.startsWith("Running")).length === 3;
    });
    const first = (await leader(lab, "node1"))!;
    const other = lab.nodes.find(({ name }) => name !== first)!.name;
    const updates = (async () => {
      for (let n = 0; n < 10; n++)
        await until("an update", async () => {
          const { code } = await on(other).run(["service", "update", "-d", "--label-add", `n=${n}`, "talk"]);
          return code === 0;
        });
    })();
    await killProgram(lab, first, "creeld");
    await updates;

    const events = async (...args: string[]) => {
      const filters = ["--filter", "scope=swarm", "--filter", "type=service", "--format", "json"];
      const output = await creel(lab, other).ok(
        "events",
        "--since",
        since,
        "--until",
        "0s",
        ...filters,
        ...args,
      );
      return output.split("\n").map((line) => {
        const { Type, Action, Actor, time } = JSON.parse(line) as Event;
        return `${Type} ${Action} ${Actor.ID} ${time}`;
      });
    };
    const wanted = await events();
    assert.ok(wanted.length >= 11, wanted.join("\n"));
    await until("all events", async () => (await events("--bus", url)).length >= wanted.length);
    assert.deepEqual((await events("--bus", url)).sort(), wanted.sort());

    await until("lines of all tasks", async () => {
      // The lines so far must have no gap.
      const last = assertComplete((await creel(lab).run(["logs", "--bus", url, "talk"])).stdout);
      return last.size === 3 && Math.min(...last.values()) > 30;
    });
    const connection = await connect({ servers: server.address });
    const consumer = await connection.jetstream().consumers.get("creel");
    const subjects = new Set<string>();
    for await (const message of await consumer.consume()) {
      subjects.add(message.subject.replace(/^creel\.\w+\./, ""));
      assert.doesNotMatch(message.string(), /hunter2|a-secret-value|YS1zZWNyZXQtdmFsdWU/);
      if (message.info.pending === 0) break;
    }
    await connection.close();
    const stats = [...subjects].filter((subject) => subject.startsWith("stats."));
    assert.equal(stats.length, 3);
    for (const wantedSubject of ["events.service.update", "events.secret.create", "events.container.start"])
      assert.ok(subjects.has(wantedSubject), wantedSubject);
    await on().ok("service", "rm", "talk");
  });

  it("have the output of a one-off task only if it is detached", async () => {
    const server = new NatsServer(fixture.lab, "node1", 4226);
    await server.start();
    await publishTo(`nats://${server.address}`);
    const services = { db: { image: "busybox", init: true, command: "sleep 1000" } };
    const project = new Project(fixture.lab, "tool").write({ "compose.yaml": JSON.stringify({ services }) });
    await project.ok("up", "-q");
    const connection = await connect({ servers: server.address });
    let published = "";
    connection.subscribe("creel.*.logs.>", { callback: (_, message) => (published += message.string()) });
    await connection.flush();
    assert.equal(await project.ok("stack", "run", "db", "sh", "-c", "echo a dump; sleep 1"), "a dump");
    await project.ok("stack", "run", "-d", "db", "echo", "a report");
    await until("the report is published", async () => published.includes("a report"));
    await connection.close();
    await project.ok("down");
    assert.doesNotMatch(published, /a dump/);
  });

  it("wait through a wrong password, which status reports until it is corrected [long]", async () => {
    const { lab } = fixture;
    const server = new NatsServer(lab, "node2", 4226);
    await server.start(`${server.jetStream()}\nauthorization { user: ann, password: right }`);
    const status = async () => (await creel(lab, "node1").run(["status"])).stdout;
    reload(`nats://ann:wrong@${server.address}`);
    await until("a problem", async () =>
      /node1, node2.+node3: the server rejects the credentials/.test(await status()),
    );
    await on().ok("network", "create", "-d", "overlay", "while-wrong");
    const url = `nats://ann:right@${server.address}`;
    await publishTo(url);
    const events = await creel(lab, "node1").ok("events", "--bus", url, "--since", "10m", "--until", "0s");
    assert.equal(events.match(/network create .*name=while-wrong/g)?.length, 1, events);
    await until("the problem ends", async () => !(await status()).includes("NATS"));
  });

  it("are read over TLS from a server whose authority the system trusts, and from no other [long]", async () => {
    const { lab } = fixture;
    const server = new NatsServer(lab, "node2", 4224);
    await (await TestAuthority.create()).issue(server.dir, "bus", { addresses: [lab.node("node2").address] });
    await server.start(`tls { cert_file: "${server.dir}/cert.pem", key_file: "${server.dir}/key.pem" }`);
    const read = ["events", "--bus", `tls://${server.address}`, "--until", "0s"];
    assert.match(
      (await creel(lab).fails(...read)).stderr,
      /cannot connect to .*no trusted authority.*--bus-opt tlscacert=FILE$/m,
    );
    const named = await creel(lab).fails(...read, "--bus-opt", `tlscacert=${join(server.dir, "ca.pem")}`);
    assert.match(named.stderr, /has no JetStream stream/);
    const trusting = cliFor("creel", lab.socket("node1"), { SSL_CERT_FILE: join(server.dir, "ca.pem") });
    // this error shows that it has connected and requested the history
    assert.match((await trusting.fails(...read)).stderr, /has no JetStream stream with message history/);
    await server.kill();
  });

  it("come back by themselves, and services do not depend on them; the manual's program reads them [long]", async () => {
    const { lab } = fixture;
    const server = new NatsServer(lab, "node2", 4223);
    const config = 'authorization { user: ann, password: "p@ss" }\nmax_payload: 8192';
    await server.start(config);
    const url = `nats://ann:p%40ss@${server.address}`;
    await publishTo(url);
    const manual = readFileSync(join(root, "docs/reference/nats.md"), "utf8");
    const file = join(root, "build", `subscriber-${process.pid}.mjs`);
    const program = /^```js\n(.*?)^```$/ms.exec(manual)![1]!;
    // the client does not take the user from the URL
    writeFileSync(file, program.replace("servers: server", 'servers: server, user: "ann", pass: "p@ss"'));
    let output = "";
    const child: ChildProcess = spawn(process.execPath, [file, server.address, "count"]);
    try {
      child.stdout!.on("data", (chunk) => (output += chunk));
      child.stderr!.on("data", (chunk) => (output += chunk));
      await until("the program listens", async () => output.includes("listening"));
      await on().ok("service", "create", "-d", "--name", "count", "busybox", "sh", "-c", COUNT);
      await until("lines", async () => output.includes("n=20\n"));
      assert.match(output, /^service count: create$/m);
      await server.kill();
      // Until the first attempt to reconnect, the warning is that the connection was closed.
      const refused = /bus nats:\/\/[\d.]+:4223: connection refused/;
      await until("a warning", async () => refused.test(await warnings("node3")));
      assert.match((await creel(lab, "node3").run(["doctor"])).stdout, refused);
      await until("a change", async () => (await on().run(["service", "scale", "-d", "count=2"])).code === 0);
      await server.start(config);
      const returned = output.length;
      await until("lines after the restart", async () => /^2: n=50$/m.test(output.slice(returned)));
    } finally {
      child.kill();
      rmSync(file);
    }

    const subscriber = await connect({ servers: server.address, user: "ann", pass: "p@ss" });
    let long = "";
    subscriber.subscribe("creel.*.container-logs.*.long", {
      callback: (_, message) => {
        for (const line of message.string().trimEnd().split("\n"))
          long += (JSON.parse(line) as { log: string }).log;
      },
    });
    await subscriber.flush();
    await on().ok("run", "--name", "long", "busybox", "sh", "-c", "head -c 1000000 /dev/zero | tr '\\0' x");
    await until("a line of 1 MB without an end", async () => long.length >= 1_000_000);
    assert.equal(long, "x".repeat(1_000_000));
    await subscriber.close();
    // the program itself may have been disconnected for longer than the nodes
    assert.equal(assertComplete(output.slice(0, output.indexOf("n=20\n"))).get("1"), 20);
    await on().ok("service", "rm", "count");
  });
});
