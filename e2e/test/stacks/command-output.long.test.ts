import assert from "node:assert/strict";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { Project } from "../../src/clients/project.ts";
import { killProgram } from "../../src/faults/faults.ts";
import { busyboxImage, loadEverywhere } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";

describe("the output of a command on another node", () => {
  const fixture = useLab({ nodes: 2, managers: 1 });
  let project: Project;
  before(async () => {
    takeOffline(fixture.lab);
    await loadEverywhere(fixture.lab, [await busyboxImage()]);
    const deploy = { placement: { constraints: ["node.hostname==node2"] } };
    const services = { db: { image: "busybox", init: true, command: "sleep 1000", deploy } };
    project = new Project(fixture.lab, "dump").write({ "compose.yaml": JSON.stringify({ services }) });
    await project.ok("up", "-q");
  });

  function start(command: string, script: string) {
    const child = project.start("stack", command, "-T", "db", "sh", "-c", script);
    child.stdin!.end();
    return { stdout: child.stdout!, ended: Promise.all([once(child, "close"), text(child.stderr!)]) };
  }

  it("may be closed long before the command ends", async () => {
    const [[status], stderr] = await start("exec", "exec >&- 2>&-; sleep 7; exit 3").ended;
    assert.deepEqual([status, stderr], [3, ""]);
  });

  it("of stack run, and its status, reach a reader who waits until the task is removed", async () => {
    const { stdout, ended } = start("run", "head -c 700000 /dev/zero; exit 3");
    await once(stdout, "readable");
    await delay(10_000);
    const name = await project.ok("service", "ls", "-q", "--filter", "name=dump_db-run");
    await project.ok("service", "rm", name.trim());
    await delay(2_000);
    const { length } = await text(stdout);
    const [[status], stderr] = await ended;
    assert.deepEqual([length, status, stderr], [700_000, 3, ""]);
  });

  for (const command of ["exec", "run"]) {
    it(`of stack ${command} reaches a slow reader whole`, async () => {
      const { stdout, ended } = start(command, "head -c 6000000 /dev/zero");
      let size = 0;
      for await (const chunk of stdout) {
        size += chunk.length;
        await delay(20);
      }
      const [[status], stderr] = await ended;
      assert.deepEqual([size, status, stderr], [6_000_000, 0, ""]);
    });

    it(`of stack ${command} is whole if the command leaves its input unread`, async () => {
      const args = ["stack", command, "-T", "db", "head", "-c", "300000"];
      const { code, stdout, stderr } = await project.run(args, "y".repeat(20_000_000));
      assert.deepEqual([stdout.length, code, stderr], [300_000, 0, ""]);
    });

    it(`of stack ${command} is whole or no success if the engine is killed`, async () => {
      const { stdout, ended } = start(command, "echo first; sleep 3; echo second");
      await once(stdout, "readable");
      const output = text(stdout);
      await killProgram(fixture.lab, "node2", "engine");
      const [[status]] = await ended;
      await until("the node is back", async () => (await project.ok("stack", "exec", "db", "true")) === "");
      assert.ok(status !== 0 || (await output) === "first\nsecond\n");
    });

    it(`of stack ${command} is no success if the connection breaks`, async () => {
      const { stdout, ended } = start(command, "echo first; sleep 4; echo second");
      await once(stdout, "data");
      await killProgram(fixture.lab, "node2", "creeld");
      const [[status], stderr] = await ended;
      await until("the node is back", async () => (await project.ok("stack", "exec", "db", "true")) === "");
      assert.equal(status, 1);
      assert.match(stderr, /its output is incomplete/);
    });
  }
});
