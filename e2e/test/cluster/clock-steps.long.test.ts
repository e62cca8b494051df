import assert from "node:assert/strict";
import { root } from "../../../tools/src/root.ts";
import { creel, docker } from "../../src/clients/cli.ts";
import { bootWithClock } from "../../src/faults/clock.ts";
import { killNow, processIds } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { eventually, until } from "../../src/wait.ts";

describe("a node that boots two hours ahead", function () {
  this.timeout(600_000);
  const fixture = useLab({ nodes: 1, join: false, installation: root });

  it("restarts a crashed database after its clock was corrected", async () => {
    const { lab } = fixture;
    await loadTestImages(lab);
    const step = await bootWithClock(lab, "node1", "+2h");
    await docker(lab).ok("swarm", "init", "--advertise-addr", lab.node("node1").address);
    await docker(lab).ok("service", "create", "-q", "--name=db", "--mount=src=data,dst=/data", "whoami");
    const offset = async () =>
      Date.parse((await lab.rest("node1").get<{ SystemTime: string }>("/info")).SystemTime) - Date.now();
    assert.ok((await offset()) > 3_600_000);
    step("+0");
    await until("the clock is right", async () => (await offset()) < 60_000);
    const pids = async () => [...(await processIds(lab, "node1")).values()];
    const before = await pids();
    killNow(lab, "node1", ...before);
    await until("it runs again", async () => (await pids()).some((pid) => !before.includes(pid)));
    await eventually("status is quiet", async () =>
      assert.match((await creel(lab).run(["status"])).stdout, /All is well/),
    );
  });
});
