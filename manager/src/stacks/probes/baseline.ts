// Records how the old version responds, before any of its tasks is stopped.

import { append, type Clock, sleep } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Baseline, type Check, Overlap, type Page } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Rollout } from "@creel/shared/kinds/rollout";
import { policyOf } from "@creel/shared/policy";
import { acceptsTraffic, canAskTasks, type StoreView, type TaskRecord } from "../../store/mod.ts";
import { SERIES } from "./comparison.ts";
import { NO_VISITS, sum } from "./judgement.ts";
import type { Nodes } from "./nodes.ts";
import { loadPage, type Site } from "./page.ts";
import { checkFor, siteOf } from "./site-map.ts";
import { visitsOf } from "./visits.ts";

/** How long the visitors of tasks are counted that will be gone when their replacements start. */
const COUNT_MS = 1_000;
const PAGE_ATTEMPTS = 5;

/** The old tasks, until they have been probed. */
export function baselineTasks(view: StoreView, service: Pick<Service, "id">, rollout: Rollout): TaskRecord[] {
  if (!rollout.hasChecks || rollout.baseline) return [];
  const earlier = new Set(rollout.earlier);
  return view
    .recordsOfService(service.id)
    .filter((task) => earlier.has(task.id) && acceptsTraffic(task) && canAskTasks(view.node(task.nodeId)));
}

export async function takeBaseline(
  view: StoreView,
  nodes: Nodes,
  clock: Clock,
  service: Service,
  rollout: Rollout,
): Promise<Baseline> {
  const tasks = baselineTasks(view, service, rollout);
  const { checks } = policyOf(service.spec);
  const baseline: Baseline = { answers: {}, pages: {}, visits: NO_VISITS };
  const takeAnswers = async (check: Check): Promise<void> => {
    for (const task of tasks.slice(0, 2)) {
      // also for a task that the update keeps
      const earlier = checkFor({ ...service, specVersion: -1 }, task, check);
      const ask = (count: number) => nodes.ask(view.node(task.nodeId), task.id, earlier, count);
      const answers = await ask(1);
      if (answers.some(({ status }) => status >= 500)) append(answers, await ask(SERIES / 2));
      if (answers.length === 0) continue;
      baseline.answers[check.name] = { answers };
      const page = answers[0]?.status
        ? await baselinePage(siteOf(view, nodes, service, task, earlier))
        : undefined;
      if (page) baseline.pages[check.name] = page;
      return;
    }
  };
  const takeVisits = async (): Promise<void> => {
    if (rollout.overlap === Overlap.OVERLAP_ALWAYS || !checks.some(({ isRoute }) => isRoute)) return;
    await sleep(clock, COUNT_MS);
    baseline.visits = [...(await visitsOf(view, nodes, tasks)).values()].reduce(sum, NO_VISITS);
  };
  await Promise.all([...checks.map(takeAnswers), takeVisits()]);
  return baseline;
}

/** One error does not make a page broken, which would excuse all later errors. */
export async function baselinePage(site: Site): Promise<Page | undefined> {
  for (let attempt = 1; ; attempt++) {
    const page = await loadPage(site);
    if (!page || page.status < 500 || attempt === PAGE_ATTEMPTS) return page;
  }
}
