// Unattended node failures: no operator runs a command.

import { setTimeout as delay } from "node:timers/promises";
import { nodeState } from "../../src/faults/faults.ts";
import { until } from "../../src/wait.ts";
import { setFrozen } from "../machines.ts";
import type { World } from "../world.ts";

/** How a node is lost. */
export type Death = "kill" | "cut" | "freeze";

/** The time allowed for recovery, in addition to the DNS TTL. */
const BACK_WITHIN_MS = 90_000;
/** A visitor reloads a page that hangs for this long. */
const RELOAD_MS = 15_000;

interface Plan {
  Sites: { Name: string; Outcome: string; DnsTtlSeconds?: number }[];
  Services: { Outcome: string }[];
  Data: { Name: string; LossSeconds?: number }[];
}

/** Follows docs/networking/dns-failover.md and docs/data/failover.md, and loses each node in turn. */
export async function loseEachNode(world: World, death: Death): Promise<void> {
  world.followsDns = true;
  await setFailover(world, true);
  for (const { name } of world.lab.nodes) await loseNode(world, name, death);
  await setFailover(world, false);
  world.followsDns = false;
}

export async function setFailover(world: World, isOn: boolean): Promise<void> {
  const { app, lab } = world;
  const volumes = await lab.rest(world.node()).get<{ Services: string[] }[]>("/creel/volumes");
  for (const service of new Set(
    volumes.flatMap(({ Services }) => Services).filter((name) => name.startsWith(`${app.name}_`)),
  )) {
    const labels = Object.entries({ "creel.failover": "5m", "creel.standby": "20s" });
    await world.ok([
      "service",
      "update",
      "--detach",
      ...labels.map(([key, value]) => (isOn ? `--label-add=${key}=${value}` : `--label-rm=${key}`)),
      service,
    ]);
  }
}

async function loseNode(world: World, node: string, death: Death): Promise<void> {
  const { lab, audience, timeline } = world;
  const { Sites, Data } = await promiseFor(world, node);
  timeline.print(await world.ok(["plan", "failure", node]));
  const diedAt = Date.now();
  timeline.print(`  ${death} ${node}`);
  world.avoided.add(node);
  if (death === "kill") await lab.cutPower(node);
  else if (death === "cut") lab.cut(node);
  else setFrozen(lab, node, true);
  const goneAt = Date.now();
  for (const { Name: volume, LossSeconds = 0 } of Data)
    world.lossWindows.push({ volume, from: diedAt - LossSeconds * 1000, to: goneAt });

  const reloads = setInterval(() => audience.reloadAfter(RELOAD_MS), 1_000);
  await world.served().finally(() => clearInterval(reloads));
  const tookMs = audience.firstServedAfter(goneAt) - diedAt;
  timeline.print(`    all visitors were served again after ${Math.round(tookMs / 1000)} s`);
  if (tookMs > BACK_WITHIN_MS + (Sites[0]?.DnsTtlSeconds ?? 0) * 1000 && !world.settings.busyMachine)
    world.report("visitors", [`after the ${death} of ${node}, the site took over 90 s and the TTL`]);

  if (death === "kill") await world.boot(node);
  else if (death === "cut") lab.heal(node);
  else setFrozen(lab, node, false);
  await nodeState(lab, world.node(), node, "ready", world.deadlineMs);
  world.avoided.delete(node);
  await delay(5_000);
  const acknowledged = await world.ok(["failover", "ack"]);
  if (Boolean(acknowledged) !== Data.length > 0)
    world.report("status", [
      `${node} had ${Data.length} volumes, but the failovers were: ${acknowledged || "none"}`,
    ]);
}

/** Waits until the plan says that the application would survive, and visitors use the node. */
async function promiseFor(world: World, node: string): Promise<Plan> {
  // this also clears the hold-down of a node that has failed before
  await world.publishName();
  await until(
    `DNS has ${node}`,
    async () => world.resolved.length === world.lab.nodes.length,
    2 * world.deadlineMs,
  );
  await world.served();
  const read = async (): Promise<Plan> => {
    const [plan] = await world.lab.rest(world.node()).get<Plan[]>(`/creel/plan/failures?node=${node}`);
    if (plan?.Services.every(({ Outcome }) => Outcome !== "down")) return plan;
    throw new Error(JSON.stringify(plan));
  };
  return await until(`the plan survives ${node}`, read, 2 * world.deadlineMs, 2_000);
}
