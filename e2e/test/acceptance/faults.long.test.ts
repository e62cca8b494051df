import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { setTimeout as delay } from "node:timers/promises";
import { notes } from "../../acceptance/apps/notes.ts";
import { isolated } from "../../acceptance/events/environments.ts";
import { GROWTH_SAMPLES, REPORT_WITHIN_MS } from "../../acceptance/invariants.ts";
import { judgeStep } from "../../acceptance/judge.ts";
import { usageOf } from "../../acceptance/machines.ts";
import type { Monitor } from "../../acceptance/monitor.ts";
import { createWorld, FIRST_DEPLOYMENT } from "../../acceptance/run.ts";
import { Timeline } from "../../acceptance/timeline.ts";
import type { World } from "../../acceptance/world.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { until } from "../../src/wait.ts";

describe("the acceptance suite, with a fault for each invariant", function () {
  this.timeout(1_800_000);
  const cleanup = new AsyncDisposableStack();
  let world: World;
  let monitor: Monitor;

  async function findingsOf(run: () => Promise<void>): Promise<string> {
    const { findings } = await judgeStep(world, monitor, [{ name: "fault", run }]);
    return findings.map(({ invariant, message }) => `${invariant}: ${message}`).join("\n");
  }

  before(async () => {
    const app = { ...notes, files: ["compose.yaml", "compose.prod.yaml"] };
    const timeline = cleanup.adopt(new Timeline(), (logs) => logs.remove());
    ({ world, monitor } = await createWorld(
      { app, nodes: 1, steps: [], probation: "1s", busyMachine: true, withoutBackups: true },
      timeline,
      cleanup,
    ));
    assert.deepEqual((await judgeStep(world, monitor, [FIRST_DEPLOYMENT])).findings, []);
  });
  after(() => cleanup.disposeAsync());

  it("visitors and status: finds a firewall that shuts visitors out unnoticed", async () => {
    const nft = (script: string): void => assert.equal(world.lab.exec("node1", ["nft", script]).stderr, "");
    const findings = await findingsOf(async () => {
      nft(
        "table ip fault { chain in { type filter hook input priority -10; iifname eth0 tcp dport 443 reject with tcp reset; }; }",
      );
      await delay(REPORT_WITHIN_MS + 30_000);
      nft("delete table ip fault");
    });
    assert.match(findings, /^visitors: GET \/: connect ECONNREFUSED/m);
    assert.match(findings, /^status: .* status says that all is well/m);
    assert.match(findings, /^status: .* no alert is firing/m);
  });

  it("data: finds one missing row and one damaged upload", async () => {
    const findings = await findingsOf(async () => {
      const [row, upload] = world.audience.ledger.map(({ token }) => `notes/${token}`);
      await world.production.exec(
        "db",
        "psql",
        "-U",
        "notes",
        "-c",
        `DELETE FROM app_note WHERE file = '${row}'`,
      );
      await world.production.exec("web", "sh", "-c", `echo damaged > media/${upload}`);
    });
    assert.match(findings, /^data: notes_pgdata lacks 1 of .*\ndata: notes_media lacks 1 of .*$/);
  });

  it("data: finds a second server that has the database's volume", async () => {
    const findings = await findingsOf(async () => {
      // Not as its PGDATA, because the other tests need the database.
      await world.ok([
        "run",
        "-d",
        "--name=second",
        "-v",
        "notes_pgdata:/shared",
        "-e",
        "POSTGRES_PASSWORD=x",
        "postgres:15",
      ]);
      await until("a violation", async () => world.violations.length > 0, world.deadlineMs);
      await world.ok(["rm", "-f", "second"]);
    });
    assert.equal(findings, "data: 2 servers run on notes_pgdata (node1, node1)");
  });

  it("exit codes: finds a successful deployment that leaves the old version", async () => {
    const findings = await findingsOf(async () => {
      // The checkout still has version 1.
      await world.deploy(2);
      await world.served();
      await world.deploy(1);
    });
    assert.match(findings, /^exit codes: version 1 served instead of 2 .*$/);
  });

  it("isolation: finds a command that reaches production", async () => {
    const findings = await findingsOf(() =>
      isolated(world, async () => void (await world.ok(["service", "update", "--force", "notes_worker"]))),
    );
    assert.match(
      findings,
      /^isolation: production's container notes_worker\S+ changed from process \d+ to nothing/m,
    );
  });

  it("growth: finds images and configs that pile up", async () => {
    const findings = await findingsOf(async () => {
      for (let i = 0; i < GROWTH_SAMPLES; i++) {
        await world.load("node1", [
          await busyboxImage(`leak:${i}`, [{ path: "leak", content: randomBytes(4e6) }]),
        ]);
        for (const part of "abc")
          await world.lab
            .rest("node1")
            .post("/configs/create", { Name: part + i, Data: randomBytes(450_000).toString("base64") });
        world.usage.push(await usageOf(world.lab));
      }
    });
    world.usage.length = 0;
    assert.match(findings, /^growth: disk keeps growing/m);
    assert.match(findings, /^growth: Raft log keeps growing/m);
  });
});
