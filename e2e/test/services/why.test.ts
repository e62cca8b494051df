import assert from "node:assert/strict";
import { creel, docker } from "../../src/clients/cli.ts";
import { Project } from "../../src/clients/project.ts";
import { nodeState, shortenHeartbeat } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { activateNodes, removeAll } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

interface Why {
  Summary: string;
  Causes: { Code: string; At?: string; Until?: string; Text: string; Tasks?: string[]; Count?: number }[];
}

describe("creel why", () => {
  const fixture = useLab({ nodes: 3 });
  afterEach(() => audit(fixture.lab));
  let killed: string | undefined;
  afterEach(async () => {
    if (killed === undefined) return;
    await fixture.lab.restart(killed);
    takeOffline(fixture.lab);
    await nodeState(fixture.lab, "node1", killed, "ready");
    killed = undefined;
  });
  afterEach(async () => {
    await removeAll(fixture.lab, "service");
    await activateNodes(fixture.lab);
  });
  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
  });
  const on = () => docker(fixture.lab);
  const why = async (kind: string, name: string) =>
    JSON.parse(await creel(fixture.lab, "node2").ok("why", kind, "--json", name)) as Why;
  /** Waits for a cause with that code and text. */
  const cause = (kind: string, name: string, code: string, text: RegExp) =>
    until(`${kind} ${name}: ${code} ${text}`, async () => {
      const { Causes } = await why(kind, name);
      const found = Causes.find((each) => each.Code === code && text.test(each.Text));
      if (!found) throw new Error(JSON.stringify(Causes));
      return found;
    });
  /** The ERROR column, without docker's quotation marks. */
  const errors = async (name: string) =>
    (await on().ok("service", "ps", "--no-trunc", "--format", "{{.Error}}", name)).replaceAll('"', "");

  it("names a server that has died in a running container, and shows the log of a crash", async () => {
    const cli = creel(fixture.lab, "node1");
    const script =
      "busybox httpd -f -p 80 & echo $! > /pid; until [ -e /crash ]; do sleep 1; done; echo last words; exit 3";
    const labels = ["hosts=web.internal", "port=80", "https=off"].map((each) => `--label=creel.http.${each}`);
    await cli.ok("service", "create", "--name=web", "--init", ...labels, "busybox", "sh", "-c", script);
    await cli.ok("exec", "web", "sh", "-c", "kill $(cat /pid)");
    await cause("service", "web", "not-listening", /has stopped listening on port 80/);
    await cause("service", "web", "problem", /web\.internal is down/);
    await cli.run(["exec", "web", "sh", "-c", ": > /crash"]);
    await until("why shows the log", async () => (await cli.ok("why", "web")).includes("| last words"));
  });

  it("takes a stack's name before the start of an id, and leads to a task that is not ready, in which commands run [long]", async () => {
    const name = (await on().ok("info", "--format", "{{.Swarm.NodeID}}")).slice(0, 2);
    const healthcheck = { test: ["CMD", "ls", "/ready"], interval: "1s", retries: 1000 };
    const services = { web: { image: "busybox", init: true, command: "sleep 1000", healthcheck } };
    const project = new Project(fixture.lab, name).write({ "compose.yaml": JSON.stringify({ services }) });
    await project.ok("up", "--detach");
    await cause("service", `${name}_web`, "starting", /health check has not passed/);
    assert.match(await project.ok("why", name), /deployment 1.* is in progress/);
    assert.equal(await until("it runs", () => project.ok("exec", `${name}_web.1`, "echo", "in")), "in");
    await project.ok("stack", "exec", "web", "touch", "/ready");
    await until("it is deployed", async () => /is complete/.test(await project.ok("why", name)));
    await project.ok("down");
  });

  it("explains with numbers why tasks fit on no node [main]", async () => {
    await on().ok("node", "update", "--availability", "drain", "node3");
    await on().ok(
      "service",
      "create",
      "-d",
      "--name",
      "big",
      "--replicas",
      "2",
      "--reserve-memory",
      "900G",
      "whoami",
    );
    const found = await cause("service", "big", "no-place", /./);
    assert.match(
      found.Text,
      /^2 of 3 nodes: not enough memory: needs 900\.0 GiB of memory, largest free [\d.]+ [GM]iB on node\d; 1 of 3 nodes: node3 is drained$/,
    );
    assert.equal(found.Count, 2);
    assert.match(
      await errors("big"),
      /^no suitable node \(insufficient resources on 2 nodes; 1 node not available/m,
    );
    assert.match((await why("node", "node3")).Summary, /^node3 is drained: it takes no tasks/);
    const { stdout } = await creel(fixture.lab).run(["why", "service", "big"]);
    assert.match(
      stdout,
      /^big: 0 of 2 tasks running\n {2}.* ago {2}big\.1, big\.2: 2 of 3 nodes: not enough memory: /,
    );
    await on().ok("service", "rm", "big");
  });

  it("explains restarts by a lack of memory, an exit code or a failed health check [long]", async () => {
    const eat = "x=$(head -c 200000000 /dev/zero | tr '\\0' x); sleep 100";
    const often = ["--restart-delay", "100ms"];
    await on().ok(
      "service",
      "create",
      "-d",
      "--name",
      "hungry",
      "--limit-memory",
      "16M",
      ...often,
      "busybox",
      "sh",
      "-c",
      eat,
    );
    await on().ok("service", "create", "-d", "--name", "exits", ...often, "busybox", "sh", "-c", "exit 3");
    const check = [
      "--health-cmd",
      "echo no pulse; exit 1",
      "--health-interval",
      "200ms",
      "--health-retries",
      "1",
    ];
    await on().ok("service", "create", "-d", "--name", "ill", ...often, ...check, "busybox", "sleep", "1000");
    await cause(
      "service",
      "hungry",
      "restarted",
      /^restarted \d+ times?: exit 137, out of memory: it reached its memory limit of \d+MiB/,
    );
    await cause("service", "exits", "restarted", /^restarted [2-9] times: exit 3$/);
    await cause(
      "service",
      "ill",
      "restarted",
      /^restarted \d+ times?: exit \d+, unhealthy container: no pulse$/,
    );
    const waits = await cause("task", "exits.1", "restart-delay", /^is waiting for the restart delay$/);
    assert.ok(Date.parse(waits.Until!) > Date.parse(waits.At!));
    assert.match(await errors("exits"), /^task: non-zero exit \(3\)$/m);
    assert.match(
      await errors("hungry"),
      /^task: non-zero exit \(137\): out of memory: it reached its memory limit of \d+MiB/m,
    );
    await on().ok("service", "rm", "hungry", "exits", "ill");
  });

  it("explains unavailable images, and updates that are paused because of a task [long]", async () => {
    await on().ok("service", "create", "-q", "--name", "web", "--replicas", "2", "whoami");
    const none = ["--image", "none.invalid/none:1", "--no-resolve-image", "--update-failure-action", "pause"];
    await on().run(["service", "update", "-d", ...none, "web"]);
    await cause(
      "service",
      "web",
      "update-paused",
      /^update paused due to failure .*: web\.\d: .*none\.invalid\/none/,
    );
    await on().ok("service", "rm", "web");
  });

  it("docker and creel report the cause when a service cannot reach its desired state [long]", async () => {
    const create = (name: string) => [
      ...["service", "create", "--name", name],
      ...["--replicas", "2", "--reserve-memory", "900G", "whoami"],
    ];
    const [said, reported] = await Promise.all([
      on().fails(...create("big1")),
      creel(fixture.lab).fails(...create("big2")),
    ]);
    assert.match(
      said.stderr,
      /service update paused: cannot converge: no suitable node \(insufficient resources on/,
    );
    assert.equal(reported.code, 1);
    assert.match(
      reported.stderr,
      /^service \S+ cannot converge: no suitable node \(insufficient resources on \d nodes\)$/m,
    );
    assert.match(
      reported.stderr,
      /3 of 3 nodes: not enough memory: needs 900\.0 GiB of memory, largest free/,
    );
    const image = ["service", "create", "--restart-delay", "100ms", "none.invalid/none:1"];
    assert.match(
      (await creel(fixture.lab).fails(...image)).stderr,
      /service [a-z]+_[a-z]+_\d+ cannot converge: .*none\.invalid/,
    );
    const once = ["service", "create", "--name", "once", "--restart-condition", "none", "busybox", "false"];
    assert.match((await on().fails(...once)).stderr, /exit 1; its restart policy prevents a restart/);
    await on().ok("service", "rm", ...(await on().ok("service", "ls", "-q")).split("\n"));
  });

  it("explains that a task moved because its node is down [long]", async () => {
    await shortenHeartbeat(fixture.lab);
    await on().ok(
      "service",
      "create",
      "-q",
      "--name",
      "one",
      "--constraint",
      "node.hostname!=node1",
      "whoami",
    );
    const node = await on().ok("service", "ps", "--format", "{{.Node}}", "one");
    killed = node;
    await fixture.lab.kill(node);
    await nodeState(fixture.lab, "node1", node, "down");
    const text = new RegExp(`^moved to node\\d: ${node} missed 3 heartbeats$`);
    const via = async (kind: string, name: string) =>
      JSON.parse(await creel(fixture.lab).ok("why", kind, "--json", name)) as Why;
    await until("the move", async () => {
      const { Causes } = await via("task", "one.1");
      return Causes.some(({ Code, Text }) => Code === "moved" && text.test(Text));
    });
    const lost = await via("node", node);
    assert.match(
      lost.Summary,
      new RegExp(`^${node} is down: it takes no tasks; 0 tasks are assigned to it$`),
    );
    assert.ok(lost.Causes.some(({ Text }) => Text === `1 task moved away: ${node} missed 3 heartbeats`));
    assert.ok(lost.Causes.some(({ Text }) => Text === "is down: missed 3 heartbeats"));
    assert.match(await errors("one"), /^node is down: heartbeat failure: missed 3 heartbeats$/m);
  });
});
