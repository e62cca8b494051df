import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TaskView } from "../../../tools/src/demo/service.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { nodesBy, note, runningTasks, Traffic } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { audit } from "../../src/inspect/audit.ts";
import { activateNodes, removeAll } from "../../src/lab/cleanup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

const ENV = ["--env", "TASK={{.Task.Name}}", "--env", "NODE={{.Node.Hostname}}"];
/** Requests to the virtual address $VIP from within the overlay, each failure a line. */
const CLIENT = `
  n=0
  while :; do
    printf 'GET / HTTP/1.0\\r\\n\\r\\n' | nc -w 10 $VIP 8080 2>/tmp/err | grep -q hostname || echo FAILED $(date +%s) $(cat /tmp/err)
    n=$((n+1)); [ $((n%20)) = 0 ] && echo asked $n
  done`;

describe("updates", () => {
  const fixture = useLab({ nodes: 3 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadTestImages(fixture.lab);
  });
  afterEach(() => audit(fixture.lab));
  afterEach(() => activateNodes(fixture.lab));
  const cli = () => docker(fixture.lab);
  const hosts = () => fixture.lab.nodes.map(({ name, address }) => ({ name, address }));
  const inspect = async (name: string) => JSON.parse(await cli().ok("service", "inspect", name))[0];
  /** The virtual IP of web on the network app. */
  async function vip(): Promise<string> {
    const network = await cli().ok("network", "inspect", "--format", "{{.ID}}", "app");
    const { Endpoint } = await inspect("web");
    type Vip = { NetworkID: string; Addr: string };
    return Endpoint.VirtualIPs.find(({ NetworkID }: Vip) => NetworkID === network).Addr.split("/")[0];
  }
  const ids = async (name: string) =>
    (await runningTasks(fixture.lab, "node1", name)).map(({ ID }) => ID).sort();

  it("accept a version from before the cluster recorded their progress, but not from before another update [long]", async () => {
    const service = ["--name", "watched", "--update-monitor", "200ms", "busybox", "sleep", "1000"];
    await cli().ok("service", "create", "-q", ...service);
    await cli().ok("service", "update", "-d", "--force", "watched");
    const { Version, Spec } = await inspect("watched");
    await until("the update is completed", async () => {
      const { UpdateStatus, Version: now } = await inspect("watched");
      return UpdateStatus?.State === "completed" && now.Index > Version.Index;
    });
    const label = (value: string) =>
      fixture.lab
        .rest("node2")
        .post(`/services/watched/update?version=${Version.Index}`, { ...Spec, Labels: { value } });
    await label("first");
    await assert.rejects(label("second"), /out of sequence/);
    await cli().ok("service", "rm", "watched");
  });

  describe("under constant requests", () => {
    let traffic: Traffic;
    const replicas = (count: number) =>
      until(`${count} replicas`, async () => (await ids("web")).length === count);
    before(async () => {
      await cli().ok("network", "create", "-d", "overlay", "app");
      await cli().ok(
        ...["service", "create", "-q", "--name", "web", "--replicas", "6", "--publish", "8080:8080"],
        ...[
          "--network",
          "app",
          "--update-parallelism",
          "2",
          "--update-monitor",
          "200ms",
          "--rollback-monitor",
          "200ms",
          ...ENV,
          "whoami",
        ],
      );
      await cli().ok(
        "service",
        "create",
        "-q",
        "--name",
        "client",
        "--env",
        `VIP=${await vip()}`,
        "--network",
        "app",
        "busybox",
        "sh",
        "-c",
        CLIENT,
      );
      await until("requests", async () => /asked/.test(await cli().ok("service", "logs", "client")));
    });
    beforeEach(async () => {
      await cli().ok(
        ...["service", "update", "-d", "--replicas", "6", "--update-order", "stop-first"],
        ...["--update-delay", "0s", "--constraint-rm", "node.platform.os==linux", "web"],
      );
      await replicas(6);
      traffic = new Traffic(hosts(), 8080, 4);
    });
    afterEach(async () => {
      await traffic.stop();
      assert.deepEqual(traffic.failures, []);
      assert.ok(traffic.total > 10);
      const logs = await cli().ok("service", "logs", "--raw", "client");
      assert.deepEqual(logs.match(/FAILED.*/g)?.slice(0, 4) ?? [], []);
      note(
        `${traffic.total} requests from outside, none failed; within, ${/.*asked (\d+)/s.exec(logs)![1]} so far`,
      );
    });

    it("an update replaces all tasks without a failed request [main]", async () => {
      const before = await ids("web");
      await cli().ok("service", "update", "-q", "--env-add", "ROUND=2", "web");
      const now = await ids("web");
      assert.equal(now.length, 6);
      assert.ok(now.every((id) => !before.includes(id)));
      assert.equal((await inspect("web")).UpdateStatus.Message, "update completed");
    });

    it("an update with start-first replaces all tasks without a failed request [long]", async () => {
      await cli().ok(
        "service",
        "update",
        "-q",
        "--env-add",
        "ROUND=3",
        "--update-order",
        "start-first",
        "web",
      );
      assert.equal((await ids("web")).length, 6);
    });

    it("scaling down causes no failed request [long]", async () => {
      await cli().ok("service", "scale", "web=3");
      assert.equal((await ids("web")).length, 3);
      await until("the others are gone", async () => {
        const filters = encodeURIComponent(JSON.stringify({ service: ["web", "client"] }));
        const tasks = await fixture.lab.rest("node1").get<TaskView[]>(`/tasks?filters=${filters}`);
        return tasks.filter(({ Status }) => Status.State === "running").length === 4;
      });
    });

    it("draining a node causes no failed request, and its tasks run on other nodes [long]", async () => {
      const [client] = await runningTasks(fixture.lab, "node1", "client");
      const task = (await runningTasks(fixture.lab, "node1", "web")).find(
        ({ NodeID }) => NodeID !== client!.NodeID,
      );
      const [name, node] = [...(await nodesBy(fixture.lab, "node1"))].find(
        ([, { ID }]) => ID === task!.NodeID,
      )!;
      await cli().ok("node", "update", "--availability", "drain", name);
      await until("moved", async () => {
        const tasks = await runningTasks(fixture.lab, "node1", "web");
        return tasks.length === 6 && tasks.every(({ NodeID }) => NodeID !== node.ID);
      });
      await until(
        "nothing is left there",
        async () => (await docker(fixture.lab, name).ok("ps", "-q")) === "",
      );
      await cli().ok("node", "update", "--availability", "active", name);
    });

    it("a rollback causes no failed request [long]", async () => {
      await cli().ok("service", "scale", "-d", "web=3");
      await replicas(3);
      await cli().ok("service", "rollback", "-q", "web");
      await until("the end", async () => (await inspect("web")).UpdateStatus.State === "rollback_completed");
      assert.equal((await ids("web")).length, 6, "the spec before the scaling");
    });

    it("changes of labels, replicas, settings and satisfied constraints replace no task [long]", async () => {
      const before = await ids("web");
      await cli().ok(
        ...["service", "update", "-q", "--label-add", "a=b", "--update-delay", "1s", "--replicas", "5"],
        ...["--constraint-add", "node.platform.os==linux", "web"],
      );
      const now = await ids("web");
      assert.equal(now.length, 5);
      assert.ok(now.every((id) => before.includes(id)));
    });
    after(() => cli().ok("service", "rm", "web", "client"));
  });

  describe("that fail", () => {
    const create = (name: string, ...more: string[]) =>
      cli().ok(
        ...["service", "create", "-q", "--name", name, "--replicas", "3", "--restart-delay", "100ms"],
        // With the delay, a task that runs briefly before it fails does not start the update of the next one.
        ...["--update-monitor", "2s", "--update-delay", "2s", "--rollback-monitor", "100ms", ...more],
        ...["--stop-grace-period", "1s", "busybox", "sleep", "1000"],
      );
    const fail = (name: string, ...more: string[]) =>
      cli().run(["service", "update", "-q", "--args", "false", ...more, name]);

    it("pause at the first failure with docker's message, and continue with the next update [long]", async () => {
      await create("pauses");
      const before = await ids("pauses");
      const { code, stderr } = await fail("pauses");
      assert.equal(code, 1);
      assert.match(
        stderr,
        /service update paused: update paused due to failure or early termination of task \w{25}/,
      );
      assert.equal((await inspect("pauses")).UpdateStatus.State, "paused");
      assert.equal((await ids("pauses")).filter((id) => before.includes(id)).length, 2);
      await cli().ok("service", "update", "-q", "--args", "sleep 1000", "pauses");
      const after = await ids("pauses");
      assert.equal(after.length, 3);
      assert.equal(
        after.filter((id) => before.includes(id)).length,
        2,
        "those that the failure left are kept",
      );
    });

    it("are rolled back, and tasks that were not updated are kept [main]", async () => {
      await create("returns", "--update-failure-action", "rollback");
      const before = await ids("returns");
      await fail("returns");
      const { UpdateStatus, Spec } = await inspect("returns");
      assert.deepEqual(
        [UpdateStatus.State, UpdateStatus.Message],
        ["rollback_completed", "rollback completed"],
      );
      assert.deepEqual(Spec.TaskTemplate.ContainerSpec.Args, ["sleep", "1000"]);
      const after = await ids("returns");
      assert.equal(after.length, 3);
      assert.equal(after.filter((id) => before.includes(id)).length, 2);
    });

    it("continue if the failure ratio allows it [long]", async () => {
      await create("goes-on", "--update-failure-action", "continue", "--restart-condition", "none");
      await cli().ok("service", "update", "-d", "--args", "false", "goes-on");
      await until("the end", async () => (await inspect("goes-on")).UpdateStatus?.CompletedAt);
      assert.match(
        (await inspect("goes-on")).UpdateStatus.Message,
        /^cannot converge: exit 1; its restart policy/,
      );
      assert.deepEqual(await ids("goes-on"), []);
    });

    it("stop no old task if the image is not available [long]", async () => {
      await create("stays");
      const before = await ids("stays");
      await cli().ok("service", "update", "-d", "--no-resolve-image", "--image", "no-such-image:1", "stays");
      await until("the pause", async () => (await inspect("stays")).UpdateStatus?.State === "paused");
      assert.deepEqual(await ids("stays"), before);
    });

    it("keep a host port open if the image is not available, and hand it over otherwise", async () => {
      const options = [
        "--publish",
        "mode=host,published=8090,target=8080",
        "--constraint",
        "node.hostname==node1",
      ];
      await cli().ok(
        "service",
        "create",
        "-q",
        "--name",
        "port",
        "--update-monitor",
        "200ms",
        ...options,
        "whoami",
      );
      const respond = async () => (await fetch(`http://${hosts()[0]?.address}:8090/`)).status;
      const before = await ids("port");
      await cli().ok("service", "update", "-d", "--no-resolve-image", "--image", "no-such-image:1", "port");
      await until("the pause", async () => (await inspect("port")).UpdateStatus?.State === "paused");
      assert.deepEqual([await ids("port"), await respond()], [before, 200]);
      await cli().ok("service", "update", "-q", "--image", "whoami", "--env-add", "A=1", "port");
      assert.notDeepEqual(await ids("port"), before);
      assert.equal(await respond(), 200);
    });

    it("are rolled back if the only replica cannot start", async () => {
      await create("single", "--replicas", "1");
      await cli().fails("service", "update", "-q", "--user", "nosuch", "single");
      await until(
        "the rollback",
        async () => (await inspect("single")).UpdateStatus?.State === "rollback_completed",
      );
      assert.equal((await ids("single")).length, 1);
    });
    after(() => removeAll(fixture.lab, "service"));
  });

  describe("of a compose project", () => {
    const directory = mkdtempSync(join(tmpdir(), "creel-updates-"));
    function up(name: string, service: object): Promise<string> {
      const file = join(directory, "compose.yaml");
      writeFileSync(file, JSON.stringify({ services: { web: { stop_grace_period: "1s", ...service } } }));
      return creel(fixture.lab).ok("up", "-p", name, "-f", file, "--wait", "--yes", "--probation", "0s");
    }
    afterEach(async () => {
      for (const name of (await cli().ok("stack", "ls", "--format", "{{.Name}}")).split("\n"))
        await creel(fixture.lab).ok("stack", "rm", name);
    });
    after(() => rmSync(directory, { recursive: true }));

    it("replace no task and change no policy if a client only scales it", async () => {
      const web = {
        image: "whoami",
        deploy: { restart_policy: { delay: "10s" }, update_config: { delay: "1s" } },
      };
      await up("scaled", web);
      const before = await ids("scaled_web");
      await creel(fixture.lab).ok("service", "scale", "scaled_web=2");
      await cli().ok("service", "update", "-d", "--replicas", "1", "scaled_web");
      await until("one replica", async () => (await ids("scaled_web")).length === 1);
      assert.match(await up("scaled", web), /Nothing to change/);
      assert.deepEqual(await ids("scaled_web"), before);
    });

    it("spread the replicas of a site that a drain has gathered, and a scale-down keeps the lowest numbers", async () => {
      const site = (version: number, replicas: number) =>
        up("site", { image: "whoami", ports: ["8091:8080"], environment: { version }, deploy: { replicas } });
      const running = () => runningTasks(fixture.lab, "node1", "site_web");
      const risks = async () => (await creel(fixture.lab).run(["status"])).stdout;
      for (const node of ["node2", "node3"])
        await cli().ok("node", "update", "--availability", "drain", node);
      await site(1, 3);
      await activateNodes(fixture.lab);
      await until("the risk", async () => /all replicas run on one node/.test(await risks()));
      await site(2, 3);
      assert.equal(new Set((await running()).map(({ NodeID }) => NodeID)).size, 3);
      await site(2, 2);
      assert.deepEqual((await running()).map(({ Slot }) => Slot).sort(), [1, 2]);
    });

    it("wait for a port in expose, whatever its number", async () => {
      const api = (delay: number) =>
        up("api", {
          image: "busybox",
          expose: [50_051],
          command: ["sh", "-c", `sleep ${delay}; exec httpd -f -p 50051`],
        });
      await api(0);
      await api(8);
      const sockets = await creel(fixture.lab).ok(
        "exec",
        "api_web.1",
        "cat",
        "/proc/net/tcp",
        "/proc/net/tcp6",
      );
      assert.match(sockets, /:C383 /, "50051 in hexadecimal");
    });
  });
});
