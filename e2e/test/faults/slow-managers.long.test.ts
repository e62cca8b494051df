import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { creel, docker } from "../../src/clients/cli.ts";
import { leader, timed } from "../../src/faults/faults.ts";
import { limitBandwidth, suspend } from "../../src/faults/partial-faults.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

const MANAGERS = ["node1", "node2", "node3"];
const WORKER = "node4";
const SLEEP = ["--stop-signal", "KILL", "busybox", "sleep", "3600"];

describe("slow managers and links", () => {
  const fixture = useLab({ nodes: 4, managers: 3 });
  before(() => loadTestImages(fixture.lab));
  const on = (node = "node1") => docker(fixture.lab, node);
  const count = (node: string, message: string) =>
    readFileSync(join(fixture.lab.dir, node, "creeld.log"), "utf8").split(message).length - 1;
  const isRunning = async (service: string) =>
    (await on().ok("service", "ps", "--format", "{{.CurrentState}}", service)).startsWith("Running");

  it("send large configs over 4 Mbit/s in one session, and other tasks start meanwhile", async () => {
    const { lab } = fixture;
    const configs = Array.from({ length: 15 }, (_, index) => `large${index}`);
    for (const name of configs) {
      writeFileSync(join(lab.dir, name), randomBytes(1_000_000));
      await on().ok("config", "create", name, join(lab.dir, name));
    }
    const first = (await leader(lab, "node1"))!;
    const ends = count(WORKER, "session with the manager ended");
    const repair = limitBandwidth(lab, first, WORKER, "4mbit");
    try {
      const create = (name: string, ...more: string[]) =>
        on().ok("service", "create", "-d", "--name", name, `--constraint=node.hostname==${WORKER}`, ...more);
      await create("large", ...configs.map((name) => `--config=${name}`), ...SLEEP);
      await create("small", ...SLEEP);
      await until("the small service", () => isRunning("small"));
      assert.equal(await isRunning("large"), false);
      await until("the large service", () => isRunning("large"), 120_000);
      assert.equal(count(WORKER, "session with the manager ended"), ends);

      // force a new session: opening it takes none of the 30 s that the configs need
      const resume = suspend(lab, first, "creeld");
      await until("the session's end", async () => count(WORKER, "session with the manager ended") > ends);
      await resume();
      const repairs = MANAGERS.filter((node) => node !== first).map((node) =>
        limitBandwidth(lab, node, WORKER, "4mbit"),
      );
      const took = await timed(() => on().ok("service", "scale", "large=2"));
      for (const each of repairs) await each();
      assert.ok(took < 25_000, `${took} ms`);
    } finally {
      await repair();
    }
  });

  it("delay Docker's commands, without failing them, if two of three stall for 8 s", async () => {
    const { lab } = fixture;
    const first = (await leader(lab, "node1"))!;
    const [via, other] = MANAGERS.filter((node) => node !== first) as [string, string];
    const resumes = [first, other].map((node) => suspend(lab, node, "creeld"));
    const commands = Promise.all([
      on(via).run(["service", "create", "--name", "stalled", ...SLEEP]),
      on(via).run(["service", "ls"]),
    ]);
    await delay(8_000);
    for (const resume of resumes) await resume();
    for (const { code, stderr } of await commands) assert.equal(code, 0, stderr);
  });

  it("answer at once when they have lacked a leader for 20 s, and why does so earlier", async () => {
    const { lab } = fixture;
    const resumes = ["node2", "node3"].map((node) => suspend(lab, node, "creeld"));
    const failsWithin = async (ms: number, run: () => Promise<{ stderr: string }>) => {
      const took = await timed(async () => assert.match((await run()).stderr, /leader/));
      assert.ok(took < ms, `${took} ms`);
    };
    try {
      await failsWithin(12_000, () => creel(lab, "node1").run(["why", "node", "node1"]));
      await failsWithin(30_000, () => on().run(["service", "ls"]));
      await delay(15_000);
      await failsWithin(4_000, () => on().run(["service", "ls"]));
    } finally {
      for (const resume of resumes) await resume();
    }
    await until("a leader", async () => (await on().run(["service", "ls"])).code === 0);
  });
});
