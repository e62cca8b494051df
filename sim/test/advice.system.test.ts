// For each problem about data, runs every command that `creel status` advises. e2e/test/data/disks.test.ts does it for a missing disk.
import assert from "node:assert/strict";
import type { DefineCommand } from "../../cli/src/command.ts";
import { run } from "../../cli/src/commands/backup/backups.ts";
import { restore } from "../../cli/src/commands/backup/restore.ts";
import { ack } from "../../cli/src/commands/failover/failover.ts";
import { adopt } from "../../cli/src/commands/volume/adopt.ts";
import { kept } from "../../cli/src/commands/volume/kept.ts";
import type { Machine } from "../src/machine.ts";
import { contentsOf } from "../src/snapshots/data-disk.ts";
import { SnapshotWorkload } from "../src/snapshots/run.ts";
import { World } from "../src/world.ts";
import { runCommand } from "./commands.ts";

const COMMANDS: Record<string, DefineCommand> = {
  "backup restore": restore,
  "backup run": run,
  "failover ack": ack,
  "volume adopt": adopt,
  "volume kept": kept,
};

interface Case {
  kind: string;
  labels?: Record<string, string>;
  cause(workload: SnapshotWorkload, home: Machine, world: World): Promise<unknown>;
  /** The advised commands, and whether the database then has the writes from before the problem. */
  advice: Record<string, boolean>;
}

const backUp = (workload: SnapshotWorkload) =>
  workload.command("backup run", ({ features }) => features.backups.run("backup", []));

async function rewind(workload: SnapshotWorkload, home: Machine): Promise<void> {
  await workload.rewind(home, true);
}

const FAILOVER = { "creel.standby": "10s", "creel.failover": "1h" };

/** Lets the standby copy follow the data, and then fails over to it. */
async function failOverEmptied(workload: SnapshotWorkload, home: Machine, world: World): Promise<void> {
  await world.advance(12_000);
  home.powerOff();
  await world.advance(120_000, () => ![undefined, home].includes(workload.writer));
  assert.ok(![undefined, home].includes(workload.writer), "it has failed over");
}

const CASES: Record<string, Case> = {
  "a rewind behind the standby copy": {
    kind: "older-data",
    cause: rewind,
    advice: { "backup restore": true, "volume adopt": false },
  },
  "a rewind behind the backups": {
    kind: "older-data",
    labels: {},
    cause: (workload, home) => rewind(workload, home).then(() => backUp(workload)),
    advice: { "backup restore": true, "volume adopt": false },
  },
  "an emptied volume with a standby copy": {
    kind: "data-shrunk",
    cause: async (workload) => workload.live.splice(0),
    advice: { "backup restore": true, "volume kept": false },
  },
  "a backup that is nearly empty": {
    kind: "backup-missing",
    labels: {},
    cause(workload) {
      workload.live.splice(1);
      return backUp(workload);
    },
    advice: { "backup restore": true, "backup run": false },
  },
  "a failover to a standby copy of an emptied volume": {
    kind: "data-shrunk",
    labels: FAILOVER,
    async cause(workload, home, world) {
      workload.live.splice(0);
      await failOverEmptied(workload, home, world);
    },
    advice: { "backup restore": true },
  },
  "a failover after a backup that is nearly empty": {
    kind: "backup-missing",
    labels: FAILOVER,
    async cause(workload, home, world) {
      workload.live.splice(1);
      await backUp(workload);
      await failOverEmptied(workload, home, world);
      // more than the retention keeps
      for (let i = 0; i < 3; i++) await backUp(workload);
      await workload.command("backup prune", ({ features }) => features.backups.run("prune", []));
    },
    advice: { "backup restore": true },
  },
  "a volume that is gone with its disk": {
    kind: "replicas-missing",
    cause: (workload, home) => workload.replaceDisk(home),
    advice: { "backup restore": true, "volume adopt": false },
  },
  "a node that is down": {
    kind: "replicas-missing",
    cause: async (_, home) => home.powerOff(),
    advice: { "backup restore": true },
  },
  "a failover": {
    kind: "failed-over",
    labels: FAILOVER,
    cause: async (_, home) => home.powerOff(),
    advice: { "failover ack": true },
  },
  "a failover that would lose too much": {
    kind: "failover-blocked",
    labels: { "creel.standby": "10s", "creel.failover": "1m" },
    async cause({ steps }, home, world) {
      const { observe } = steps;
      steps.observe = (step, work) =>
        step.kind?.$case === "standby" && step.kind.value.action === "capture" ? {} : observe(step, work);
      await world.advance(58_000);
      home.powerOff();
    },
    advice: { "backup restore": true },
  },
};

describe("the command that status advises", () => {
  for (const [title, { kind, labels, cause, advice }] of Object.entries(CASES))
    for (const [words, bringsBack] of Object.entries(advice))
      it(`for ${title} ends the problem and destroys no last copy: ${words}`, async () => {
        const world = new World(1, { managers: 3, workers: 0 }, 5_000);
        const workload = new SnapshotWorkload(world);
        const reported = async (): Promise<string> => {
          const status = world
            .leader()
            ?.monitor.status()
            .catch(() => undefined);
          const { Problems = [], Risks = [] } = (status && (await world.waitFor(status, 30_000))) || {};
          return [
            ...Problems.flatMap(({ Kind, Causes }) => (Kind === kind ? Causes : [])),
            ...Risks.flatMap(({ Kind, Advice }) => (Kind === kind ? Advice : [])),
          ].join("\n");
        };
        try {
          await workload.start(labels);
          const home = workload.writer ?? assert.fail("the database does not run");
          workload.snapshot(home);
          await world.advance(180_000);
          const last = workload.live.at(-1) ?? assert.fail("no writes");
          await backUp(workload);
          await world.advance(15_000);
          await cause(workload, home, world);

          const pattern = new RegExp(`creel (${words}[^;,\\n]*)`);
          let text = "";
          for (let i = 0; i < 60 && !pattern.test(text); i++)
            text = await world.advance(2_000).then(reported);
          const args =
            pattern.exec(text)?.[1]?.split(" ").slice(2) ?? assert.fail(`no such advice in: ${text}`);
          const machine = world.machines.find(({ manager }) => manager?.leading) ?? assert.fail("no leader");
          // The operator discards the copy with this command. The backup still has its writes.
          if (words === "volume kept") workload.chooseLiveData();
          await world.waitFor(runCommand(world, machine, COMMANDS[words]!, args), 300_000);
          await world.advance(30_000);

          assert.equal(world.failure, undefined);
          assert.equal(await reported(), "");
          assert.equal(workload.live.includes(last), bringsBack);
          const { disks, repository } = workload.steps;
          const all = [...disks.values().flatMap(contentsOf), ...repository.map(({ data }) => data)];
          assert.ok(all.some(({ writes }) => writes.includes(last)));
        } finally {
          world.end();
        }
      });
});
