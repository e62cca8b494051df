import assert from "node:assert/strict";
import { Project } from "../../src/clients/project.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";

describe("services without tuning", () => {
  const fixture = useLab({ nodes: 1 });
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
  });

  it("are checked early without counting the failures, unlike plain containers", async () => {
    const app = new Project(fixture.lab, "early").write({
      "compose.yaml": `services:
  web:
    image: busybox
    command: sleep 1000
    stop_signal: SIGKILL
    healthcheck: {test: "echo >> /checks; test $$(wc -l < /checks) -ge 3", interval: 1h, retries: 1}`,
    });
    await app.ok(
      ..."run -d --name plain --health-cmd true --health-interval 1h busybox sleep 1000".split(" "),
    );
    await app.ok("up", "-q", "--probation", "0s");
    assert.equal(await app.sh("web", "wc -l < /checks"), "3");
    assert.equal(await app.ok("inspect", "-f", "{{.State.Health.Status}}", "plain"), "starting");
    await app.ok("rm", "-f", "plain");
    await app.ok("down");
  });

  it("get their network while a removed stack's worker is still stopping", async () => {
    const project = (name: string, stop: string): Project =>
      new Project(fixture.lab, name).write({
        "compose.yaml": `services: {worker: {image: busybox, command: sleep 1000, ${stop}}}`,
      });
    const [old, next] = [project("old", "stop_grace_period: 15m"), project("next", "stop_signal: SIGKILL")];
    await old.ok("up", "-q", "--probation", "0s");
    const container = await old.ok("ps", "-q", "-f", "name=old_worker");
    await old.ok("service", "rm", "old_worker");
    await old.ok("network", "rm", "old_default");
    await next.ok("up", "-q", "--probation", "0s");
    // fails unless the worker still runs
    await old.ok("kill", container);
    await next.ok("down");
  });
});
