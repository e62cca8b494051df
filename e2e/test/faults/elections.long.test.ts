import assert from "node:assert/strict";
import { cpSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { dataRoot, failingDisk, shutDown, slowDisk } from "../../acceptance/machines.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { leader, nodesBy, note, pidOf, seconds, timed } from "../../src/faults/faults.ts";
import { dropPackets, suspend } from "../../src/faults/partial-faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { eventually, until } from "../../src/wait.ts";

describe("three managers on cheap VMs", function () {
  this.timeout(900_000);
  const fixture = useLab({ nodes: 3, managers: 3 });
  const NODES = ["node1", "node2", "node3"];
  let changes = 0;
  const change = (via: string) =>
    docker(fixture.lab, via).ok("node", "update", `--label-add=change=${++changes}`, via);
  const logOf = (node: string) => readFileSync(join(fixture.lab.dir, node, "creeld.log"), "utf8");
  const status = async (via: string) => (await creel(fixture.lab, via).run(["status"])).stdout;
  const roles = async () => {
    const first = await until("a leader", () => leader(fixture.lab, "node1"));
    return [first, ...NODES.filter((name) => name !== first)] as [string, string, string];
  };

  afterEach("all take part again", async () => {
    for (const via of NODES)
      await until(`${via} reaches all`, async () =>
        [...(await nodesBy(fixture.lab, via)).values()].every(
          ({ ManagerStatus, Status }) =>
            ManagerStatus?.Reachability === "reachable" && Status.State === "ready",
        ),
      );
  });

  it("elect a leader after one has hung with its port open, and was reset", async () => {
    const { lab } = fixture;
    const [survivor, hung, lost] = await roles();
    suspend(lab, hung, "creeld");
    await lab.kill(lost);
    await delay(20_000);
    // so that no FIN ends the hanging handshakes
    lab.cut(hung);
    await lab.kill(hung);
    await delay(20_000);
    await lab.restart(hung);
    note(
      `a leader after ${seconds(await timed(() => until("a leader", () => leader(lab, survivor), 45_000)))}`,
    );
    await change(survivor);
    await lab.restart(lost);
  });

  it("elect a leader after a reboot during which packets vanished, as with a static ARP entry", async () => {
    const { lab } = fixture;
    const [survivor, rebooted, lost] = await roles();
    const { address } = lab.node(rebooted);
    const neighbour = (...args: string[]) =>
      assert.equal(lab.exec(survivor, ["ip", "neigh", ...args, "dev", "eth0"]).stderr, "");
    await lab.kill(lost);
    await shutDown(lab, rebooted);
    neighbour("replace", address, "lladdr", "02:00:00:00:00:01", "nud", "permanent");
    // by now, the kernel retransmits a SYN only after a minute
    await delay(70_000);
    await lab.restart(rebooted);
    neighbour("del", address);
    note(
      `a leader after ${seconds(await timed(() => until("a leader", () => leader(lab, survivor), 30_000)))}`,
    );
    await lab.restart(lost);
  });

  it("restart Raft after a failed fdatasync, without a restart of creeld", async () => {
    const { lab } = fixture;
    const [first, node] = await roles();
    const pid = pidOf(lab, node, "creeld");
    const repair = await failingDisk(lab, node);
    await change(first);
    await until("Raft fails, and so does its restart", async () =>
      /manager has failed.*"subject":"manager"/s.test(logOf(node)),
    ).finally(repair);
    await until("it is back", () => leader(lab, node));
    await change(node);
    assert.equal(pidOf(lab, node, "creeld"), pid);
  });

  it("take back one that was restored from a snapshot", async () => {
    const { lab } = fixture;
    const [first, node] = await roles();
    const [dir, snapshot] = [join(dataRoot(lab, node), "swarm/manager"), join(lab.dir, "snapshot")];
    const resume = suspend(lab, node, "creeld");
    cpSync(dir, snapshot, { recursive: true });
    await resume();
    for (let i = 0; i < 3; i++) await change(node);
    await lab.kill(node);
    rmSync(dir, { recursive: true });
    cpSync(snapshot, dir, { recursive: true });
    await lab.restart(node);
    await until("it is back", () => leader(lab, node));
    note(/restored from a snapshot/.test(logOf(node)) ? "as a new member" : "with the leader's entries");
    await eventually("it votes", async () => assert.match(await status(first), /All is well/));
    await lab.kill(first);
    await until(
      "the other two elect a leader",
      async () => ![undefined, first].includes(await leader(lab, node)),
    );
    await change(node);
    await lab.restart(first);
  });

  it("say that one more loss would stop the cluster if a port is closed", async () => {
    const [first, node] = await roles();
    const repair = dropPackets(fixture.lab, node, "tcp dport 2377 tcp flags syn");
    await eventually("status says so", async () =>
      assert.match(await status(first), /2377\/tcp.*one more manager fails/s),
    ).finally(repair);
  });

  it("schedule with fsyncs of 2.5 s, and name the disks", async () => {
    const { lab } = fixture;
    await loadTestImages(lab);
    const repairs = await Promise.all(NODES.map((node) => slowDisk(lab, node, 2_500)));
    try {
      await docker(lab).ok("service", "create", "-q", "--name=web", "whoami");
      await eventually("status names the disks", async () => {
        const text = await status("node1");
        assert.equal(text.match(/the disk of node\d is slow/g)?.length, 3, text);
        assert.doesNotMatch(text, /2377/);
      });
    } finally {
      for (const repair of repairs) await repair();
    }
    await eventually("status is quiet", async () => assert.match(await status("node1"), /All is well/));
  });
});
