import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../../tools/src/root.ts";
import { docker } from "../../src/clients/cli.ts";
import { pidOf, processIds, programFile } from "../../src/faults/faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

describe("creeld --stop-containers", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false });
  const signal = (name: string, pid: number) => fixture.lab.exec("node1", ["kill", `-${name}`, String(pid)]);
  const runs = (pid: number) => signal("0", pid).code === 0;
  let container: number;

  function stopContainers() {
    const { lab } = fixture;
    const roots = ["--data-root", join(lab.dir, "node1/data"), "--exec-root", lab.execRoot("node1")];
    const pidfile = ["--pidfile", join(lab.dir, "unused.pid")];
    return lab.exec("node1", [join(root, "bin/creeld"), "--stop-containers", ...roots, ...pidfile]);
  }

  before(() => loadTestImages(fixture.lab));

  // A lab restarts a creeld that exits, so suspend it instead.
  beforeEach(async () => {
    await docker(fixture.lab).ok("run", "-d", "--name", "db", "--init", "busybox", "sleep", "1000");
    container = (await processIds(fixture.lab, "node1")).get("/db")!;
    signal("STOP", pidOf(fixture.lab, "node1", "creeld"));
  });

  afterEach(async () => {
    signal("CONT", pidOf(fixture.lab, "node1", "creeld"));
    await until("the engine answers", () => fixture.lab.rest("node1").get("/containers/json"));
    await docker(fixture.lab).ok("rm", "-f", "db");
  });

  it("ends the containers, and may be repeated", () => {
    for (const { code, stderr } of [stopContainers(), stopContainers()]) assert.equal(code, 0, stderr);
    assert.ok(!runs(container));
  });

  it("fails if containers have outlived the engine", async () => {
    signal("TERM", pidOf(fixture.lab, "node1", "engine"));
    await until("the engine ends", async () => !existsSync(programFile(fixture.lab, "node1", "engine")));
    const { code, stderr } = stopContainers();
    assert.ok(runs(container));
    assert.equal(code, 1, stderr);
    assert.match(stderr, /containers may still run: start creeld/);
  });
});
