// Events in which a running machine lacks a disk or an address.

import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import * as faults from "../../src/faults/disk-faults.ts";
import { nodeState } from "../../src/faults/faults.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { until } from "../../src/wait.ts";
import { shutDown } from "../machines.ts";
import type { World } from "../world.ts";
import { setFailover } from "./failover.ts";
import { crash, powerOff } from "./nodes.ts";

/** Longer than a failover takes after a crash. */
const SLOW_REBOOT_MS = 75_000;

export async function readOnlyDisk(world: World): Promise<void> {
  const { node } = world.database();
  world.avoided.add(node);
  world.timeline.print(`  the disk of ${node} turns read-only`);
  world.lab.disk(node).turnReadOnly();
  assert.match(await faults.problemOf(world.lab, world.node(), "disk-failed"), /read-only/);
  await crash(world, node);
}

export async function lateDataRoot(world: World): Promise<void> {
  const { node } = world.database();
  await powerOff(world, node);
  await faults.bootWithLateDataRoot(world.lab, node);
  world.booted(node);
}

/** After two such reboots, the quorum depends on the managers' return. */
export async function lateAddresses(world: World): Promise<void> {
  for (const { name } of world.lab.nodes.slice(0, 2)) {
    world.avoided.add(name);
    await faults.rebootWithLateAddress(world.lab, name);
    await nodeState(world.lab, name, name, "ready", world.deadlineMs);
    world.booted(name);
  }
}

export async function lateDataDisk(world: World): Promise<void> {
  await world.publish([await busyboxImage()]);
  await faults.lateDataDisk(world.lab, "node1", "node2", () => crash(world, "node2"));
}

export async function powerCutAfterUp(world: World): Promise<void> {
  await world.publish([await busyboxImage()]);
  const node = world.node(1);
  await faults.powerCutAfterFirstUp(world.lab, world.node(), node, () => crash(world, node));
}

/**
 * A reboot like that of `creel cluster reboot`, in which the node loses its network before creeld stops. It must
 * not fail over.
 */
export async function vpnStopsFirst(world: World): Promise<void> {
  const { lab } = world;
  const { node } = world.database();
  await setFailover(world, true);
  const isArmed = async (): Promise<boolean> => {
    const all = await lab.rest(world.node()).get<{ State: string }[]>("/creel/failover");
    return all.length > 0 && all.every(({ State }) => State === "ready");
  };
  await until("failover is ready", isArmed, 2 * world.deadlineMs, 2_000);
  world.avoided.add(node);
  await lab.rest(node).call("POST", "/creel/node/shutdown", undefined, world.deadlineMs);
  lab.cut(node);
  await Promise.all([shutDown(lab, node), delay(SLOW_REBOOT_MS)]);
  await world.boot(node);
  world.avoided.delete(node);
  await world.served();
  if (world.database().node !== node) world.report("data", [`the reboot of ${node} caused a failover`]);
  await setFailover(world, false);
}
