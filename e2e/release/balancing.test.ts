import assert from "node:assert/strict";
import { sendRequests } from "../../tools/src/demo/requests.ts";
import { root } from "../../tools/src/root.ts";
import { docker } from "../src/clients/cli.ts";
import { type SteadyReport, steadyTraffic } from "../src/clients/steady-traffic.ts";
import { note } from "../src/faults/faults.ts";
import { loadTestImages } from "../src/images/images.ts";
import { replicasAnswer } from "../src/lab/cluster-setup.ts";
import { useLab } from "../src/lab/fixture.ts";
import { eventually } from "../src/wait.ts";
import { install, RELEASES, useRelease } from "./releases.ts";

const PORT = 8080;

describe("load balancing beside 0.6.0", function () {
  const previous = useRelease(RELEASES["0.6.0"]);
  this.timeout(1_800_000);
  const fixture = useLab({ nodes: 3, managers: 1, installation: previous });

  it("loses no request under an older leader or on an older node, and refuses the new methods until all are upgraded", async () => {
    const { lab } = fixture;
    const cli = docker(lab, "node1");
    const update = (options: string): Promise<string> =>
      cli.ok(...`service update -q ${options} web`.split(" "));
    const upgrade = (node: string): Promise<void> => install(lab, node, root, "creeld", "engine");
    const addresses = async (): Promise<string[]> => {
      const ids = (await cli.ok("service", "ps", "-qf", "desired-state=running", "web")).split("\n");
      const format = `{{range .NetworksAttachments}}{{if eq .Network.Spec.Name "app"}}{{.Addresses}}{{end}}{{end}}`;
      const found = (await cli.ok("inspect", "-f", format, ...ids)).split("\n").sort();
      assert.equal(new Set(found).size, 3);
      return found;
    };
    await loadTestImages(lab);
    await cli.ok("network", "create", "-d", "overlay", "app");
    const create = `service create -q --name web --network app --replicas 3 -p ${PORT}:8080 --update-monitor 1s`;
    await cli.ok(
      ...create.split(" "),
      "-e",
      "TASK={{.Task.Name}}",
      "-e",
      "NODE={{.Node.Hostname}}",
      "whoami",
    );
    await replicasAnswer(lab, PORT, 3);
    for (const n of [1, 2]) {
      const line = `echo 0 > /proc/sys/net/ipv6/conf/eth0/disable_ipv6; ip address add 2001:db8::${n}/64 dev eth0 nodad`;
      assert.equal(lab.exec(`node${n}`, ["sh", "-ec", line]).code, 0);
    }
    const visitorAppears = (as: RegExp): Promise<void> =>
      eventually("all replicas answer an IPv6 visitor", async () => {
        const urls = Array<string>(3).fill(`http://[2001:db8::2]:${PORT}/`);
        for (const url of urls) assert.match(lab.exec("node1", ["curl", "-gfsm3", url]).stdout, as);
      });
    await visitorAppears(/^client: 10\./m);
    const targets = lab.nodes.map(({ address }) => `${address}:${PORT}`);
    const stop = steadyTraffic({ targets, rate: 40, standing: 12, slowMs: 500, timeoutMs: 20_000 });
    let report: SteadyReport;
    try {
      await upgrade("node2");
      await visitorAppears(/^client: 240\./m);
      await update("--env-add LEADER=older");

      await upgrade("node1");
      for (const method of ["sticky", "local"])
        await assert.rejects(update(`--label-add creel.balance=${method}`), /creel\.balance.*node3/s);
      await update(`--update-delay 1s --env-add PORT=9090 --publish-rm 8080 --publish-add ${PORT}:9090`);

      // with addresses that the older node's tasks share with their predecessors
      const before = await addresses();
      await update("--force");
      assert.deepEqual(await addresses(), before);

      await upgrade("node3");
      await eventually("the label is accepted", () => update("--label-add creel.balance=sticky"));
      await eventually("one task answers through all nodes", async () => {
        const { tasks, failed } = await sendRequests([...lab.nodes], PORT, 6);
        assert.deepEqual([tasks.size, failed], [1, 0]);
      });
    } finally {
      report = await stop();
    }
    note(`${report.total} requests`);
    assert.deepEqual(report.failures, []);
  });
});
