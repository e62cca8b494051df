import assert from "node:assert/strict";
import { existsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { creel, docker } from "../../src/clients/cli.ts";
import {
  assertDatabase,
  BALANCED,
  forgetRowsAfter,
  operationsEnded,
  query,
  removeReplaced,
  startPgbench,
} from "../../src/database/backups.ts";
import { FAULTS } from "../../src/database/events.ts";
import { insist, Ledger } from "../../src/database/ledger.ts";
import { leader, note } from "../../src/faults/faults.ts";
import { nodesReady } from "../../src/lab/cluster-setup.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { randomFrom } from "../../src/random.ts";
import { StorageServer } from "../../src/servers/storage-servers.ts";
import { until } from "../../src/wait.ts";

/** `CREEL_TEST_SEED=n CREEL_TEST_ROUNDS=20` repeats a run, or makes it longer. */
const SEED = Number(process.env.CREEL_TEST_SEED);
const ROUNDS = Number(process.env.CREEL_TEST_ROUNDS ?? 18);
const NODES = ["node1", "node2", "node3"];
const KILLS = ["SIGKILL to creeld", "SIGKILL to creel-engine", "a crash", "a cut"] as const;
const VOLUME = "ledger_data";

interface Operation {
  State: string;
  Message: string;
  EndedAt?: string;
}

describe(`kills at random points of backups to S3, restores and moves (seed ${SEED})`, function () {
  this.timeout(900_000);
  const random = randomFrom(SEED);
  const pick = <T>(list: readonly T[]) => list[random(list.length)]!;
  let ledger: Ledger;
  let s3: StorageServer;
  /** How many rows were committed when the last backup that succeeded began. */
  let backedUp = 0;

  // runs before the lab checks for leaks
  after(async () => {
    await ledger?.client.stop();
    await s3?.kill();
  });
  const fixture = useLab({ nodes: 3, managers: 3 });
  before(async () => {
    const { lab } = fixture;
    ledger = await Ledger.start(lab);
    await ledger.verify();
    await startPgbench(lab);
    s3 = await StorageServer.s3(lab);
    writeFileSync(join(lab.dir, "password"), "secret");
    const options = [
      "--password-file",
      join(lab.dir, "password"),
      "--schedule",
      "off",
      "--verify-schedule",
      "off",
    ];
    await insist(creel(lab), "backup", "init", ...s3.initArguments, ...options);
    backedUp = ledger.client.committed.length;
    await insist(creel(lab), "backup", "run", VOLUME);
  });

  /** The node whose volume the managers use. */
  const home = async () => {
    const list = await insist(
      creel(fixture.lab),
      "volume",
      "ls",
      "--cluster",
      "--format",
      "{{.Services}} {{.Node}}",
    );
    const [only, ...others] = [...list.matchAll(/^ledger_db (\w+)$/gm)];
    assert.deepEqual([only?.length, others], [2, []], list);
    return only![1]!;
  };

  for (let round = 0; round < ROUNDS; round++) {
    const kind = ["move", "backup", "restore"][round % 3]!;
    it(`${kind} ${round + 1}: afterwards one whole copy is in use`, async () => {
      const { lab } = fixture;
      const from = await home();
      const to =
        kind === "backup" || (kind === "restore" && random(2) === 0)
          ? from
          : pick(NODES.filter((node) => node !== from));
      const victim = pick([
        from,
        to,
        await until("a leader", () => leader(lab, "node1")),
        ...(kind === "move" ? [] : ["S3"]),
      ]);
      const via = NODES.find((node) => node !== victim)!;
      const count = ledger.client.committed.length;
      const command = {
        move: ["volume", "move", VOLUME, to],
        backup: ["backup", "run", VOLUME],
        restore: ["backup", "restore", VOLUME, "--node", to],
      }[kind]!;
      const id = await insist(creel(lab, via), ...command, "-d");
      const operation = () => lab.rest(via).get<Operation>(`/creel/operations/${id}`);

      // triggered by phase, since timing depends on the machine
      const phase =
        kind === "backup"
          ? /./
          : pick([/./, /stopping/, /rest|switching|starting/, /switching|starting/, /starting/]);
      await until(
        `${phase}`,
        () => operation().then((now) => now.EndedAt !== undefined || phase.test(now.Message)),
        300_000,
        20,
      );
      await delay(random(kind === "backup" ? 5_000 : phase.source === "." ? 2_000 : 300));
      const [fault, ms, { Message: during }] = [pick(KILLS), 500 + random(8_000), await operation()];
      if (victim === "S3")
        await s3
          .kill()
          .then(() => delay(ms))
          .then(() => s3.start());
      else await FAULTS[fault]({ ledger, node: victim, via, ms });
      await nodesReady(lab);
      await operationsEnded(lab);
      const { State, Message } = await operation();
      note(
        `${from} to ${to}; ${victim === "S3" ? "a kill" : fault} of ${victim} at "${during}": ${State}: ${Message}`,
      );

      const mayHaveRestored =
        State === "succeeded" || /the data is on \w+ now|all of the backup/.test(Message);
      if (kind === "restore" && mayHaveRestored) forgetRowsAfter(ledger, backedUp);
      if (kind === "backup" && State === "succeeded") backedUp = count;
      await ledger.client.verify(ledger.version, 300_000);
      const now = await home();
      if (State === "succeeded") assert.equal(now, to);
      if (/the data is unchanged/.test(Message)) assert.equal(now, from);
      assert.equal(await until("the database answers", () => query(lab, BALANCED)), "t");
      assert.ok(!existsSync(join(ledger.dataOn(now), "twice")), "two servers had the volume open");
      for (const node of NODES.filter((each) => each !== now)) {
        const users = await docker(lab, node).ok("ps", "-aq", "-f", `volume=${VOLUME}`);
        // refused if one of them runs
        if (users !== "") await docker(lab, node).ok("rm", ...users.split("\n"));
        await docker(lab, node).ok("volume", "rm", "-f", VOLUME);
      }
      if (kind === "backup") {
        await insist(creel(lab), "backup", "restore", VOLUME, "--to", "trial.replaced-", "--node", now);
        await assertDatabase(lab, now, "trial.replaced-", ledger.client.committed.slice(0, backedUp));
      }
      await removeReplaced(lab);
    });
  }
});
