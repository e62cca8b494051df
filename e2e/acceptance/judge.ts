import { until } from "../src/wait.ts";
import { type Step, stepName } from "./events/table.ts";
import {
  failedVisits,
  falseAlarms,
  lostWrites,
  REPORT_WITHIN_MS,
  staleAlerts,
  steadyGrowth,
  unreportedOutages,
  wrongVersions,
} from "./invariants.ts";
import type { Finding } from "./known-failures.ts";
import type { Monitor } from "./monitor.ts";
import { Violation, type World } from "./world.ts";

/**
 * Runs a step, lets the cluster settle, and checks all invariants. `isIntact` is false if the next step needs a new
 * cluster.
 */
export async function judgeStep(
  world: World,
  monitor: Monitor,
  step: Step,
): Promise<{ findings: Finding[]; isIntact: boolean }> {
  const { audience, timeline } = world;
  const began = Date.now();
  const allowed = step.flatMap(({ disruption }) => disruption ?? []);
  timeline.print(stepName(step) + allowed.map(({ reason }) => `; errors are allowed: ${reason}`).join(""));

  const succeeds = (work: Promise<void>): Promise<boolean> =>
    work.then(
      () => true,
      (error: unknown) => {
        if (!(error instanceof Violation)) throw error;
        world.report(error.invariant, [error.message]);
        return false;
      },
    );
  const isServed =
    (await Promise.all(step.map((event) => succeeds(event.run(world))))).every(Boolean) &&
    (await succeeds(world.served()));
  const isIntact =
    isServed && (await succeeds(checkData(world))) && (await succeeds(statusClears(world, monitor)));
  if (!isServed)
    timeline.print(
      "  the data was not checked, and may be lost: the event failed, or the site is still down",
    );

  const { samples, alerts } = monitor;
  const visits = audience.visits.splice(0).sort((a, b) => a.began - b.began);
  const failed = visits.filter(({ error }) => error);
  for (const visit of failed)
    timeline.log(`a visit at ${new Date(visit.began).toISOString()} failed: ${visit.error}`);
  world.report("visitors", failedVisits(visits, allowed));
  world.report("exit codes", wrongVersions(visits));
  const watched = samples.filter(({ at }) => at >= world.restoredAt + REPORT_WITHIN_MS);
  world.report("status", unreportedOutages(visits, watched, alerts));
  world.report("growth", steadyGrowth(world.usage));
  if (!world.settings.busyMachine) {
    world.report("status", staleAlerts(samples, alerts, Date.now()));
    const isBroken =
      !isIntact || failed.length > 0 || step.some(({ breaks, disruption }) => breaks || disruption);
    const kinds = isBroken ? step.flatMap(({ neverReports }) => neverReports ?? []) : undefined;
    world.report("status", falseAlarms(samples, alerts, began, kinds));
  }
  timeline.print(
    `  ${visits.length} visits, ${failed.length} failed; ${audience.ledger.length} writes in the ledger`,
  );
  if (failed[0])
    timeline.print(
      `  the first failed after ${Math.round((failed[0].began - began) / 1000)} s: ${failed[0].error}`,
    );

  const where = { app: world.app.name, events: step.map(({ name }) => name) };
  return {
    findings: world.violations.splice(0).map(({ invariant, message }) => ({ ...where, invariant, message })),
    isIntact,
  };
}

async function checkData(world: World): Promise<void> {
  const { app, audience } = world;
  const writes = [...audience.ledger];
  const stored = await app.read(world.production).catch((error: Error) => {
    throw new Violation("data", `the data cannot be read: ${error.message}`);
  });
  for (const [key, tokens] of Object.entries(stored)) {
    const volume = `${app.name}_${key}`;
    const lost = lostWrites(writes, volume, tokens, world.lossWindows);
    const [first, last] = [lost[0], lost.at(-1)];
    if (!first || !last) continue;
    const period = [first, last].map(({ acknowledged }) => new Date(acknowledged).toISOString()).join(" to ");
    world.report("data", [
      `${volume} lacks ${lost.length} of ${writes.length} acknowledged writes, from ${period}`,
    ]);
    // Later steps are not blamed for the same loss.
    world.lossWindows.push({ volume, from: first.acknowledged, to: last.acknowledged });
  }
  // This also proves that the check for duplicate servers can detect a server at all.
  for (const { volume, nodes } of world.databases())
    if (nodes.length === 0) world.report("data", [`no server runs on ${volume}`]);
}

async function statusClears(world: World, { samples }: Monitor): Promise<void> {
  const now = Date.now();
  const isClear = async (): Promise<boolean> =>
    samples.slice(-1).some(({ at, problems }) => at >= now && problems.length === 0);
  await until("status clears", isClear, world.deadlineMs).catch(() => {
    const problems = samples.at(-1)?.problems.map(({ Kind, Summary }) => `${Kind}: ${Summary}`);
    throw new Violation("status", `visitors are served, but status keeps reporting ${problems?.join("; ")}`);
  });
}
