// Backups, restores and moves.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { creel } from "../../src/clients/cli.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { until } from "../../src/wait.ts";
import { lossWindows, REPORT_WITHIN_MS } from "../invariants.ts";
import { LedgerStack } from "../ledger-stack.ts";
import { dataRoot } from "../machines.ts";
import type { World } from "../world.ts";

/**
 * The data loss allowed for a continuous backup, with some slack: a second, or a minute without its WAL receiver
 * (docs/data/point-in-time-recovery.md).
 */
export const WAL_LOSS_MS = { withReceiver: 5000, withoutReceiver: 70_000 };

const continuousVolumes = ({ app }: World): string[] =>
  app.databases.filter((each) => each.hasContinuousBackup).map(({ volume }) => `${app.name}_${volume}`);

/** Runs a backup, then waits until there are newer writes that are too old for a continuous backup to lose. */
export async function backUp(
  world: World,
  walLossMs = WAL_LOSS_MS.withReceiver,
  volumes: string[] = [],
): Promise<void> {
  await world.ok(["backup", "run", ...volumes]);
  await world.served();
  if (continuousVolumes(world).length > 0) await delay(walLossMs);
}

/** Runs `creel backup restore`, and accepts the loss that it prints. A continuous backup must also reach `walUntil`. */
export async function restore(world: World, what: string, walUntil: number): Promise<void> {
  const output = await world.ok(["backup", "restore", what]);
  for (const window of lossWindows(output, Date.now())) {
    if (continuousVolumes(world).includes(window.volume)) window.from = Math.max(window.from, walUntil);
    world.lossWindows.push(window);
    world.timeline.print(
      `    ${window.volume} may lose the last ${Math.round((window.to - window.from) / 1000)} s`,
    );
  }
}

export async function backUpAndRestore(world: World): Promise<void> {
  const { volume } = world.database();
  await backUp(world, WAL_LOSS_MS.withReceiver, [volume]);
  await restore(world, volume, Date.now() - WAL_LOSS_MS.withReceiver);
}

export async function unreachableRepository(world: World): Promise<void> {
  assert.ok(world.repository, "this run has no backups");
  world.timeline.print("  the repository's server stops");
  await world.repository.kill();
  const { code } = await world.creel(["backup", "run"]);
  if (code === 0) world.report("exit codes", ["a backup without a repository exited with 0"]);
  world.timeline.print("  the repository's server starts");
  await world.repository.start();
  await world.ok(["backup", "run"]);
}

export async function moveVolume(world: World): Promise<void> {
  const { volume, node } = world.database();
  await world.ok(["volume", "move", volume]);
  await expectMoved(world, node);
}

export async function drain(world: World): Promise<void> {
  const { node } = world.database();
  await world.ok(["node", "drain", "--move-volumes", "--wait", node]);
  await expectMoved(world, node);
  await world.ok(["node", "update", "--availability=active", node]);
}

async function expectMoved(world: World, from: string): Promise<void> {
  await world.served();
  const { node, volume } = world.database();
  if (node === from) world.report("exit codes", [`the database still runs on ${from}`]);
  if (existsSync(join(dataRoot(world.lab, from), "volumes", volume)))
    world.report("growth", [`${from} has kept its copy of ${volume}`]);
}

/** Deploys a new stack with two replicas and one volume. Each replica must have the files that the other has stored. */
export async function replicatedUploads(world: World): Promise<void> {
  const stack = new LedgerStack(world, "uploads", 8703);
  await world.publish([await busyboxImage()]);
  await stack.up({}, "node.platform.os==linux", 2);
  await stack.serves();
  stack.startWriting();
  await delay(10_000);
  await stack.stopWriting();
  // concurrent requests use separate connections, which reach both replicas
  const lost = (await Promise.all(Array.from({ length: 6 }, () => stack.lostWrites()))).flat();
  if (lost.length > 0) world.report("data", ["a replica lacks files that another has stored"]);
  await stack.down();
}

/** Causes an outage that is long enough that it must be reported. */
export async function stopDatabase(world: World): Promise<void> {
  const service = `${world.app.name}_${world.database().service}`;
  await world.ok(["service", "scale", `${service}=0`]);
  await delay(REPORT_WITHIN_MS + 20_000);
  await world.ok(["service", "scale", `${service}=1`]);
}

/** Drops the volume of the stopped database, prunes its node, and rolls back. */
export async function pruneLeftVolume(world: World): Promise<void> {
  const { service: key, volume, node } = world.database();
  const service = `${world.app.name}_${key}`;
  const format = `{{range .Spec.TaskTemplate.ContainerSpec.Mounts}}{{if eq .Source "${volume}"}}{{.Target}}{{end}}{{end}}`;
  const target = await world.ok(["service", "inspect", "--format", format, service], { quiet: true });
  await world.ok(["service", "scale", `${service}=0`]);
  await until("the database stops", async () => world.databases()[0]?.nodes.length === 0, world.deadlineMs);
  await world.ok(["service", "update", "--detach", "--mount-rm", target, service]);
  const cli = creel(world.lab, node);
  await cli.ok("container", "prune", "-f");
  await cli.ok("volume", "prune", "-af");
  await world.ok(["service", "rollback", "--detach", service]);
  await world.ok(["service", "scale", `${service}=1`]);
}
