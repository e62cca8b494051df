// An upgrade in place from 0.6.0, which keeps all its processes in creeld's unit and gives its nftables sets no type.
import assert from "node:assert/strict";
import { debianPackage } from "../../tools/src/lab/servers/package.ts";
import { root } from "../../tools/src/root.ts";
import { creel } from "../src/clients/cli.ts";
import { steadyTraffic } from "../src/clients/steady-traffic.ts";
import { createWriter, failoverReady } from "../src/database/failover-writer.ts";
import { nodeState, note, processIds } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { assertRulesAreReadable, killUnit, programsIn } from "../src/inspect/systemd.ts";
import { useServers } from "../src/lab/servers.ts";
import { until } from "../src/wait.ts";
import { RELEASES, useRelease } from "./releases.ts";

describe("an upgrade of the package from 0.6.0 under systemd", function () {
  this.timeout(1_800_000);
  const previous = useRelease(RELEASES["0.6.0"]);
  const servers = useServers({
    count: 3,
    debian: [13, 12],
    installation: previous,
    join: true,
    diskMegabytes: 2_000,
  });
  const names = ["node1", "node2", "node3"];

  it("restarts no container and fails no request, moves the processes, types the sets, and can be undone", async () => {
    const { lab } = servers;
    await loadTestImages(lab);
    await createWriter(lab);
    await creel(lab).ok("network", "create", "-d", "overlay", "--attachable", "back");
    const web = ["--name=web", "--replicas=3", "--network=back", "-p8080:8080", "whoami"];
    await creel(lab).ok("service", "create", "--no-resolve-image", ...web);
    await creel(lab).ok("run", "-d", "--name=client", "--network=back", "busybox", "sleep", "100000");
    const pids = () => Promise.all(names.map((node) => processIds(lab, node)));
    const before = await pids();
    const vips = await creel(lab).ok("exec", "client", "nslookup", "-type=a", "web");
    const [, vip] = /Name:.*\nAddress: (\S+)/.exec(vips) ?? assert.fail(vips);
    const load = { rate: 10, standing: 6, slowMs: 2_000, timeoutMs: 60_000 };
    const inClient = [
      "nsenter",
      `--net=/proc/${lab.node("node1").pid}/root/proc/${before[0]!.get("/client")}/ns/net`,
    ];
    const withoutFailedRequests = async (action: () => Promise<void>): Promise<void> => {
      const clients = [
        steadyTraffic({ ...load, targets: lab.nodes.map(({ address }) => `${address}:8080`) }),
        steadyTraffic({ ...load, targets: [`${vip}:8080`] }, inClient),
      ];
      try {
        await action();
      } finally {
        const reports = await Promise.all(clients.map((stop) => stop()));
        for (const { total, failures } of reports) assert.deepEqual([total > 0, failures], [true, []]);
      }
    };
    const install = async (node: string, checkout: string): Promise<void> => {
      const file = debianPackage(checkout);
      // Failed requests have the same kind of timestamp.
      note(`${Date.now()}: installing ${checkout === root ? "this version" : "0.6.0"} on ${node}`);
      assert.doesNotMatch(await lab.installPackage(node, file), /cannot start/);
      await nodeState(lab, node, node, "ready");
      await failoverReady(lab, node);
    };

    await withoutFailedRequests(async () => {
      for (const node of names) {
        await install(node, root);
        assert.deepEqual(programsIn(lab, node, "creeld"), []);
        assert.ok(programsIn(lab, node, "creel-containers").includes("creel-shim"));
        assertRulesAreReadable(lab, node);
        note(`${Date.now()}: killing creeld's unit on ${node}`);
        await killUnit(lab, node, "KILL");
      }
    });
    // A downgrade may reset open connections: 0.6.0 starts without the set of addresses whose replies it must translate.
    await install("node1", previous);
    await withoutFailedRequests(async () => {
      await install("node1", root);
      assertRulesAreReadable(lab, "node1");
    });
    assert.deepEqual(await pids(), before);

    // The database still has the shim of 0.6.0.
    const writes = (node: string) => lab.exec(node, ["pgrep", "-f", "while true"]).code === 0;
    const home = names.find(writes)!;
    await until("its guard", async () => lab.exec(home, ["pgrep", "-x", "lease-guard"]).code === 0);
    lab.sh(
      home,
      "systemctl stop creeld.socket creeld; systemctl kill --signal=KILL creel-containers || true",
    );
    await until("the database stops with its shim", async () => !writes(home), 10_000);
  });
});
