// `creel cluster upgrade` from the package of the previous release, on servers with systemd and sshd.
import assert from "node:assert/strict";
import { requestWhoami } from "../../tools/src/demo/requests.ts";
import { debianPackage } from "../../tools/src/lab/servers/package.ts";
import { creel } from "../src/clients/cli.ts";
import { steadyTraffic } from "../src/clients/steady-traffic.ts";
import { nodeState, note, processIds } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { assertRulesAreReadable } from "../src/inspect/systemd.ts";
import { useServers } from "../src/lab/servers.ts";
import { until } from "../src/wait.ts";
import { PREVIOUS_RELEASE, PREVIOUS_VERSION, useRelease, VERSION } from "./releases.ts";

const WAIT_MS = 600_000;

for (const managers of [3, 1])
  describe(`three servers with ${managers === 3 ? "three managers" : "one manager, and a worker that is down"}`, function () {
    this.timeout(1_800_000);
    const previous = useRelease(PREVIOUS_RELEASE);
    const servers = useServers({ count: 3, managers, debian: [13, 12], installation: previous, join: true });
    const clusterVersion = () => creel(servers.lab).ok("info", "-f", "{{.Swarm.Cluster.ClusterVersion}}");

    async function upgrade(): Promise<string> {
      const args = ["-H", "ssh://root@node1", "cluster", "upgrade", "--package", debianPackage()];
      const { code, stdout, stderr } = await servers.laptop.creel.run(args, { timeout: WAIT_MS });
      assert.equal(code, 0, stdout + stderr);
      return stdout + stderr;
    }

    /** Requests go to the published port of these nodes, and from a container to the service's virtual IP. */
    async function withoutRestartsOrFailures(names: string[], action: () => Promise<void>): Promise<void> {
      const { lab } = servers;
      const pids = () => Promise.all(names.map((node) => processIds(lab, node)));
      const before = await pids();
      const vips = await creel(lab).ok("exec", "client", "nslookup", "-type=a", "web");
      const [, vip] = /Name:.*\nAddress: (\S+)/.exec(vips) ?? assert.fail(vips);
      const load = { rate: 10, standing: 6, slowMs: 2_000, timeoutMs: 60_000 };
      const client = `/proc/${lab.node("node1").pid}/root/proc/${before[0]!.get("/client")}`;
      const clients = [
        steadyTraffic({ ...load, targets: names.map((name) => `${lab.node(name).address}:8080`) }),
        steadyTraffic({ ...load, targets: [`${vip}:8080`] }, ["nsenter", `--net=${client}/ns/net`]),
      ];
      try {
        await action();
      } finally {
        for (const { total, failures } of await Promise.all(clients.map((stop) => stop()))) {
          note(`${total} requests, ${failures.length} failed`);
          assert.deepEqual([total > 0, failures], [true, []]);
        }
      }
      assert.deepEqual(await pids(), before);
      for (const node of names) assertRulesAreReadable(lab, node);
    }

    before("runs a service and a container", async () => {
      const { lab } = servers;
      await loadTestImages(lab);
      for (const { name } of lab.nodes)
        await creel(lab).ok("node", "update", "--label-add", `creel.ssh=ssh://root@${name}`, name);
      await creel(lab).ok("network", "create", "-d", "overlay", "--attachable", "back");
      const web = ["--name=web", "--replicas=3", "--network=back", "-p8080:8080", "whoami"];
      await creel(lab).ok("service", "create", "--no-resolve-image", ...web);
      await creel(lab).ok("run", "-d", "--name=client", "--network=back", "busybox", "sleep", "100000");
    });

    it("are upgraded without a restarted container or a failed request", async () => {
      const { lab } = servers;
      if (managers === 1) {
        await lab.powerOff("node3");
        await nodeState(lab, "node1", "node3", "down", WAIT_MS);
        const replicas = () => creel(lab).ok("service", "ls", "--format", "{{.Replicas}}");
        await until("its task has moved", async () => (await replicas()) === "3/3", WAIT_MS);
        await withoutRestartsOrFailures(["node1", "node2"], async () => {
          assert.match(await upgrade(), /node3 still runs .*: upgrade it when it is back/);
        });
        assert.equal(await clusterVersion(), PREVIOUS_VERSION);
        await lab.restart("node3");
        await nodeState(lab, "node1", "node3", "ready", WAIT_MS);
        await until("it answers", () => requestWhoami(lab.node("node3").address, 8080), WAIT_MS);
      }
      await withoutRestartsOrFailures(["node1", "node2", "node3"], async () => {
        assert.doesNotMatch(await upgrade(), /still runs/);
      });
      assert.equal(await clusterVersion(), VERSION);
    });
  });
