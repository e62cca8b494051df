// Each fault hits two identical stacks on one node, one with failover and a control without. Failover must not do
// worse.

import { setTimeout as delay } from "node:timers/promises";
import { onNode, standbyRefreshed } from "../../src/faults/disk-faults.ts";
import { killNow, nodeState, type Program, pidOf } from "../../src/faults/faults.ts";
import { suspend } from "../../src/faults/partial-faults.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { takeOffline } from "../../src/lab/offline.ts";
import { until } from "../../src/wait.ts";
import { LedgerStack, WRITE_EVERY_MS } from "../ledger-stack.ts";
import { shutDown } from "../machines.ts";
import { Violation, type World } from "../world.ts";
import { powerOff } from "./nodes.ts";

const HOME = "node3";
const LABELS = { "creel.standby": "20s", "creel.failover": "2m" };
/** Long enough for a lease to expire and a failover to follow. */
const BEYOND_LEASE_MS = 65_000;
/** Long enough for the standby copy to become too old, so that the lease is removed. */
const BEYOND_MAX_LOSS_MS = 200_000;
/** Tolerance, since the two clients are not synchronized and the two services do not start at the same moment. */
const SLACK_MS = 3_000;
/** The wait after a power cut of all managers. */
const BOOT_WAIT_MS = 600_000;

interface Trial {
  /** Causes the fault, and returns when its outcome is settled. */
  strike(world: World, labelled: LedgerStack): Promise<void>;
  /** The nodes that are off afterwards. */
  off?: string[];
  isPinned?: boolean;
  /** The old data cannot be read, so the data loss that `plan failure` predicts is allowed. */
  losesWrites?: boolean;
}

export const TRIALS: Record<string, Trial> = {
  "hung-engine": { strike: (world) => hang(world, "engine") },
  "hung-creeld": { strike: (world) => hang(world, "creeld") },
  "crashing-engine": { strike: (world) => crashRepeatedly(world, "engine") },
  "crashing-creeld": { strike: (world) => crashRepeatedly(world, "creeld") },
  "lost-creeld": {
    async strike({ lab }) {
      const resume = suspend(lab, HOME, "creeld");
      await delay(BEYOND_MAX_LOSS_MS);
      await resume();
    },
  },
  pinned: {
    isPinned: true,
    async strike({ lab }) {
      const resume = suspend(lab, HOME, "creeld");
      await delay(BEYOND_LEASE_MS);
      await resume();
    },
  },
  "read-only-disk": {
    off: [HOME],
    async strike(world, labelled) {
      world.lab.disk(HOME).turnReadOnly();
      await labelled.serves();
      await powerOff(world, HOME);
    },
  },
  shutdown: {
    off: [HOME],
    async strike(world, labelled) {
      await shutDown(world.lab, HOME);
      await nodeState(world.lab, world.node(), HOME, "down", world.deadlineMs);
      await world.ok(["failover", "promote", "--accept-loss", "labelled_db"]);
      await labelled.serves();
      // it was stopped earlier than the control, for its final copy
      await delay(20_000);
    },
  },
  "power-cut": {
    off: [HOME],
    losesWrites: true,
    async strike(world, labelled) {
      await Promise.all(world.lab.nodes.map(({ name }) => world.lab.cutPower(name)));
      // World.boot needs all nodes
      const survivors = ["node1", "node2"];
      await Promise.all(survivors.map((name) => world.lab.restart(name)));
      takeOffline(world.lab, survivors);
      await labelled.serves(BOOT_WAIT_MS + world.deadlineMs);
    },
  },
  "two-managers": {
    off: ["node1", "node2"],
    async strike(world) {
      world.avoided.delete(HOME);
      world.avoided.add("node2");
      await powerOff(world, "node1");
      await awaitState(world, /^not ready.*quorum/);
      // the lease is removed after its next renewal
      await delay(8_000);
      await powerOff(world, "node2");
      await delay(BEYOND_LEASE_MS);
    },
  },
};

export async function besideControl(world: World, trial: Trial): Promise<void> {
  const { lab } = world;
  const [labelled, control] = [
    new LedgerStack(world, "labelled", 8701),
    new LedgerStack(world, "control", 8702),
  ];
  const both = <T>(work: (stack: LedgerStack) => T): Promise<Awaited<T>[]> =>
    Promise.all([labelled, control].map(work));
  world.avoided.add(HOME);
  await deploy(world, labelled, control, trial);
  await both((stack) => stack.serves());
  const [plan] = await lab
    .rest(world.node())
    .get<{ Data: { Name: string; LossSeconds?: number }[] }[]>(`/creel/plan/failures?node=${HOME}`);
  const plannedMs = 1000 * (plan?.Data.find(({ Name }) => Name === "labelled_data")?.LossSeconds ?? 0);

  await both((stack) => stack.startWriting());
  await delay(5_000);
  const mayLoseFrom = trial.losesWrites ? Date.now() - plannedMs : Infinity;
  await trial.strike(world, labelled).finally(() => both((stack) => stack.stopWriting()));
  if (trial.off) await world.boot(...trial.off);
  for (const { name } of lab.nodes) await nodeState(lab, world.node(), name, "ready", world.deadlineMs);

  const [lost = [], lostByControl = []] = await both((stack) => stack.lostWrites());
  const requests = `${labelled.failed} requests failed with failover, and ${control.failed} without`;
  const writes = `${lost.length} writes were lost with failover, and ${lostByControl.length} without`;
  world.timeline.print(`  ${requests}; ${writes}`);
  if (labelled.failed > control.failed + SLACK_MS / WRITE_EVERY_MS) world.report("visitors", [requests]);
  if (lost.some((time) => time < mayLoseFrom) || lostByControl.length > 0) world.report("data", [writes]);

  await world.ok(["failover", "ack"]);
  await both((stack) => stack.down());
  for (const { name } of lab.nodes)
    await world.ok(["node", "update", "--label-rm=ledger", name], { quiet: true });
  world.avoided.clear();
}

/** Deploys both stacks on one node: the other nodes get the constraint's label only afterwards. */
async function deploy(
  world: World,
  labelled: LedgerStack,
  control: LedgerStack,
  { isPinned }: Trial,
): Promise<void> {
  const allow = (node: string): Promise<string> =>
    world.ok(["node", "update", "--label-add=ledger=yes", node], { quiet: true });
  const constraint = isPinned ? `node.hostname==${HOME}` : "node.labels.ledger==yes";
  await world.publish([await busyboxImage()]);
  await allow(HOME);
  const [output] = await Promise.all([labelled.up(LABELS, constraint), control.up({}, constraint)]);
  if (!/will\s+not\s+fail\s+over/.test(output))
    world.report("status", [`up has not warned of a service that only one node can run: ${output}`]);
  for (const node of ["node1", "node2"]) await allow(node);
  await standbyRefreshed(world.lab, world.node(), "labelled_data");
  await awaitState(world, isPinned ? /^not ready.*constraints/ : /^ready/);
}

async function awaitState(world: World, expected: RegExp): Promise<void> {
  const matches = async (): Promise<boolean> => {
    const all = await world.lab
      .rest(world.node())
      .get<Record<"Service" | "State" | "Message", string>[]>("/creel/failover");
    return all.some(
      ({ Service, State, Message }) => Service === "labelled_db" && expected.test(`${State} ${Message}`),
    );
  };
  await until(`the failover is ${expected}`, matches, world.deadlineMs, 1_000);
}

async function hang(world: World, program: Program): Promise<void> {
  const pid = pidOf(world.lab, HOME, program);
  onNode(world.lab, HOME, "sh", "-c", `kill -STOP ${pid}`);
  await delay(BEYOND_LEASE_MS);
  if (pidOf(world.lab, HOME, program) === pid)
    throw new Violation("status", `the hung ${program} was not restarted`);
}

/** Kills each replacement as soon as it has written its pidfile, which is before it can renew a lease. */
async function crashRepeatedly({ lab }: World, program: Program): Promise<void> {
  let killed = 0;
  for (const end = Date.now() + BEYOND_LEASE_MS; Date.now() < end; await delay(10)) {
    const pid = pidOf(lab, HOME, program);
    // 0 while the file is being written
    if (pid === killed || pid === 0) continue;
    killNow(lab, HOME, pid);
    killed = pid;
  }
}
