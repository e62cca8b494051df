// Records how the old version responds, before any of its tasks is stopped.

import { sleep } from "@creel/shared";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { type Baseline, type Check, Outcome, Overlap } from "@creel/shared/gen/cluster/v1/probation.ts";
import { policyOf } from "@creel/shared/policy";
import { mayServePort } from "../../../../state/serving/ports.ts";
import {
  acceptsTraffic,
  canProbeTasks,
  type StoreView,
  type TaskRecord,
} from "../../../../state/store/mod.ts";
import { isChanging, isSettled, type ProbeContext } from "./probe.ts";
import { checkFor, siteOf } from "./site-map.ts";
import { NO_VISITS, sum } from "./statistics.ts";
import type { RolloutState } from "./task-check.ts";
import { visitsOf } from "./visits.ts";

/** How long to sample the traffic of old tasks that will be stopped before their replacements start. */
const COUNT_MS = 1_000;

/** The old tasks, until they have been probed. */
export function baselineTasks(view: StoreView, rollout: Rollout): TaskRecord[] {
  if (!rollout.hasChecks || rollout.baseline) return [];
  const earlier = new Set(rollout.earlier);
  return view
    .recordsOfService(rollout.id)
    .filter((task) => earlier.has(task.id) && acceptsTraffic(task) && canProbeTasks(view.node(task.nodeId)));
}

export async function takeBaseline(
  { nodes, clock, pages }: ProbeContext,
  { view, service, rollout, deployment }: RolloutState,
): Promise<Baseline> {
  const tasks = baselineTasks(view, rollout);
  const { checks } = policyOf(service.spec);
  const baseline: Baseline = { answers: {}, pages: {}, visits: NO_VISITS };
  const followsChange = deployment.steps.some((step) => isChanging(step) && isSettled(step));
  const takePage = async (check: Check): Promise<void> => {
    for (const task of tasks.slice(0, 2)) {
      // Force the previous spec's port, even for a task that the update retains.
      const earlier = checkFor({ ...service, specVersion: -1 }, task, check);
      if (!check.isRoute && !mayServePort(task, earlier.port)) continue;
      const page = await pages.baseline(siteOf(view, nodes, service, task, earlier), followsChange);
      if (!page) continue;
      const outcome =
        page.status > 0 || check.path === "" ? Outcome.OUTCOME_ANSWERED : Outcome.OUTCOME_CLOSED;
      baseline.answers[check.name] = { answers: [{ outcome, status: page.status }] };
      baseline.pages[check.name] = page;
      return;
    }
  };
  const takeVisits = async (): Promise<void> => {
    if (rollout.overlap === Overlap.OVERLAP_ALWAYS || !checks.some(({ isRoute }) => isRoute)) return;
    await sleep(clock, COUNT_MS);
    baseline.visits = [...(await visitsOf(view, nodes, tasks)).values()].reduce(sum, NO_VISITS);
  };
  await Promise.all([...checks.map(takePage), takeVisits()]);
  return baseline;
}
