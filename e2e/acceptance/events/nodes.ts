// Reboots, failures and upgrades of nodes.

import assert from "node:assert/strict";
import { existsSync, readdirSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { debianPackage } from "../../../tools/src/lab/servers/package.ts";
import { Servers } from "../../../tools/src/lab/servers/servers.ts";
import { root } from "../../../tools/src/root.ts";
import { install } from "../../release/releases.ts";
import { FolderRepository } from "../../src/database/backups.ts";
import { leader, nodeState } from "../../src/faults/faults.ts";
import { ask } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";
import { shutDown, slowDisk } from "../machines.ts";
import type { World } from "../world.ts";
import { backUp, restore, WAL_LOSS_MS } from "./data.ts";
import { interruptedRelease } from "./releases.ts";

/** Longer than the 15 s after which a node counts as down. */
const CRASH_MS = 25_000;

export async function reboot(world: World, node = world.database().node): Promise<void> {
  world.avoided.add(node);
  await world.served();
  world.timeline.print(`  shut down ${node}`);
  await shutDown(world.lab, node);
  await world.boot(node);
  // check readiness, as a load balancer does before it sends traffic to the node again
  const { address } = world.lab.node(node);
  // Without a route there is no proxy, so the balancer checks the application's own port.
  const { port, healthPath = "/.creel/ready" } = world.app.withoutStack ?? {};
  await until(
    `${node} takes traffic`,
    async () => (await ask(address, `http://${address}${healthPath}`, { port })).status === 200,
    world.deadlineMs,
  );
  world.avoided.delete(node);
}

/** Reboots each node that uses no volume. Its replicas are handed over, so visitors must not notice. */
export async function rebootStatelessNodes(world: World): Promise<void> {
  for (const { name } of world.lab.nodes) {
    const containers = await world.lab.rest(name).get<{ Mounts: { Type: string }[] }[]>("/containers/json");
    if (containers.some(({ Mounts }) => Mounts.some(({ Type }) => Type === "volume")))
      world.timeline.print(`  ${name} has data, and stays up`);
    else await reboot(world, name);
  }
}

/** The release must complete, although its node reboots during the probation. */
export function rebootDuringRelease(world: World): Promise<void> {
  return interruptedRelease(world, /on probation/, () => reboot(world));
}

export async function crash(world: World, node = world.database().node): Promise<void> {
  await powerOff(world, node);
  await delay(CRASH_MS);
  await world.boot(node);
  world.avoided.delete(node);
}

export async function leaderOf(world: World): Promise<string> {
  return (await leader(world.lab, world.node())) ?? assert.fail("the cluster has no leader");
}

export async function powerOff(world: World, node: string): Promise<void> {
  world.timeline.print(`  ${node} loses power`);
  world.avoided.add(node);
  await world.lab.cutPower(node);
}

/** Boots machines with empty disks in place of lost ones. */
async function replace(world: World, ...nodes: string[]): Promise<void> {
  for (const node of nodes) {
    const disk = world.lab.disk(node);
    disk.mount();
    for (const name of readdirSync(disk.mountPoint))
      await rm(join(disk.mountPoint, name), { recursive: true });
  }
  await world.boot(...nodes);
  for (const node of nodes) await world.load(node, world.images);
}

async function joinCluster(world: World, node: string): Promise<void> {
  const { lab } = world;
  const token = await world.ok(["swarm", "join-token", "--quiet", "manager"]);
  const options = [`--token=${token}`, `--advertise-addr=${lab.node(node).address}`];
  const manager = `${lab.node(world.node()).address}:2377`;
  await world.ok(["-H", `unix://${lab.socket(node)}`, "swarm", "join", ...options, manager], { quiet: true });
  world.avoided.delete(node);
}

/** Follows docs/cluster/node-failure.md. */
export async function loseNode(world: World): Promise<void> {
  await backUp(world);
  const { node } = world.database();
  const walUntil = Date.now() - WAL_LOSS_MS.withReceiver;
  await powerOff(world, node);
  await nodeState(world.lab, world.node(), node, "down", world.deadlineMs);
  await restore(world, "--lost", walUntil);
  await world.ok(["node", "demote", node]);
  await world.ok(["node", "rm", node]);
  await replace(world, node);
  await joinCluster(world, node);
}

/** Removes the node by force before the restore, as users of Swarm do. The database must not start empty meanwhile. */
export async function removeLostNode(world: World): Promise<void> {
  await backUp(world);
  const { node, volume } = world.database();
  const walUntil = Date.now() - WAL_LOSS_MS.withReceiver;
  await powerOff(world, node);
  await nodeState(world.lab, world.node(), node, "down", world.deadlineMs);
  await world.ok(["node", "demote", node]);
  await world.ok(["node", "rm", "--force", node]);
  const advice = new RegExp(`creel backup restore ${volume}.*creel volume adopt ${volume}`, "s");
  await until(
    "status has both commands",
    async () => advice.test((await world.creel(["status"], { quiet: true })).stdout),
    world.deadlineMs,
    2_000,
  );
  await restore(world, "--lost", walUntil);
  await replace(world, node);
  await joinCluster(world, node);
}

/** Follows "Recover manually" in docs/data/disaster-recovery.md. */
export async function loseCluster(world: World): Promise<void> {
  const { lab } = world;
  await backUp(world, WAL_LOSS_MS.withoutReceiver);
  const walUntil = Date.now() - WAL_LOSS_MS.withoutReceiver;
  const nodes = lab.nodes.map(({ name }) => name);
  await Promise.all(nodes.map((node) => powerOff(world, node)));
  await replace(world, ...nodes);
  world.avoided.delete("node1");

  const repository = new FolderRepository(lab, join(lab.dir, "sftp"));
  const recovered = join(lab.dir, "recovered");
  repository.restic("restore", "latest", "--tag=state", `--target=${recovered}`);
  if (existsSync(join(recovered, "images.tar")))
    await world.ok(["load", "-i", join(recovered, "images.tar")]);
  const options = [
    `--password-file=${repository.passwordFile}`,
    `--advertise-addr=${lab.node("node1").address}`,
  ];
  await world.ok(["cluster", "restore", join(recovered, "cluster.backup"), ...options]);
  world.restoredAt = Date.now();
  await rm(recovered, { recursive: true });
  for (const node of nodes.slice(1)) await joinCluster(world, node);
  await restore(world, "--lost", walUntil);
  const listed = await world.ok(["node", "ls", "--format={{.ID}} {{.Status}}"]);
  for (const id of listed.match(/^\w+(?= Down$)/gm) ?? []) await world.ok(["node", "rm", id]);
}

/** The cluster must keep accepting changes while each fsync takes `ms`. */
export async function slowDisks(world: World, ms: number): Promise<void> {
  world.timeline.print(`  each fsync takes ${ms} ms`);
  const repairs = await Promise.all(world.lab.nodes.map(({ name }) => slowDisk(world.lab, name, ms)));
  try {
    for (let i = 0; i < 4; i++) {
      await world.ok(["node", "update", `--label-add=checked=${i}`, world.node()]);
      await delay(10_000);
    }
  } finally {
    for (const repair of repairs) await repair();
  }
}

/** Follows "Upgrade manually" in docs/cluster/upgrade.md: one node at a time, the leader last. */
export async function upgrade(world: World): Promise<void> {
  const last = await leaderOf(world);
  for (const node of [...world.lab.nodes.map(({ name }) => name).filter((name) => name !== last), last]) {
    world.timeline.print(`  install this checkout on ${node}`);
    if (world.lab instanceof Servers) {
      await world.lab.installPackage(node, debianPackage());
      await nodeState(world.lab, node, node, "ready", world.deadlineMs);
    } else await install(world.lab, node, root, "creeld");
    await world.served();
  }
}
