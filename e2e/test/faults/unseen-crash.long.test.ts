import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { Project } from "../../src/clients/project.ts";
import { ids, nodeState, runningTasks } from "../../src/faults/faults.ts";
import { dropPackets, suspend } from "../../src/faults/partial-faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

describe("a probation that ends while the new task's node cannot report", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });

  function up(stack: string, script: string) {
    const deploy = { placement: { constraints: ["node.hostname==node2"] } };
    const services = { worker: { image: "busybox", init: true, command: ["sh", "-c", script], deploy } };
    const project = new Project(fixture.lab, stack).write({ "compose.yaml": JSON.stringify({ services }) });
    return project.run(["up", "--probation", "8s"]);
  }

  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  for (const program of ["engine", "creeld"] as const) {
    it(`turns away a release that has crashed while ${program} hung`, async () => {
      const { lab } = fixture;
      const running = async () => ids(await runningTasks(lab, "node1", `${program}_worker`));
      await nodeState(lab, "node1", "node2", "ready");
      assert.equal((await up(program, "sleep 1000")).code, 0);
      const [old] = await running();
      const release = up(program, "sleep 5; exit 1");
      await until("the new task", async () => (await running()).some((id) => id !== old));
      const repair = suspend(lab, "node2", program);
      await sleep(11_000);
      await repair();
      const { code, stdout, stderr } = await release;
      assert.notEqual(code, 0, stdout + stderr);
      assert.match(stderr, /exit|status 1/);
    });
  }

  it("passes a good release on a node whose firewall keeps the leader out", async () => {
    dropPackets(fixture.lab, "node2", "tcp dport 2377");
    const { code, stderr } = await up("walled", "sleep 1000");
    assert.equal(code, 0, stderr);
  });
});
