// Evaluates a new version by its live traffic ("visits"), which the proxies count.
import type { Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { StoreView, TaskRecord } from "../../../../state/store/mod.ts";
import type { ProbeClient } from "./nodes.ts";
import {
  countsText,
  errorRate,
  isClearlyWorse,
  MAX_ERROR_RATE,
  NO_VISITS,
  SIGNIFICANCE,
  sum,
} from "./statistics.ts";

/** One of the many checks during a probation, or its last. */
export type CheckStage = "early" | "last";

/** Fewer errors are never blamed on the version. */
export const MIN_ERRORS = { early: 5, last: 3 };
/** The minimum number of requests for a usable baseline. */
const MIN_REFERENCE = 10;
/** The old version must have had this many requests since the switch, to rule out an outage of both. */
const MIN_CONTROLS = 3;

export const writesOf = ({ writes = 0, writeErrors = 0 }: Visits): Visits => ({
  requests: writes,
  errors: writeErrors,
});
export const readsOf = ({ requests, errors, writes = 0, writeErrors = 0 }: Visits): Visits => ({
  requests: requests - writes,
  errors: errors - writeErrors,
});

/** Request counts by task id. Tasks on unresponsive nodes are missing. */
export async function visitsOf(
  view: StoreView,
  nodes: ProbeClient,
  tasks: TaskRecord[],
): Promise<Map<string, Visits>> {
  const byNode = [...Map.groupBy(tasks, ({ nodeId }) => nodeId)].map(async ([nodeId, here]) => {
    const counts = await nodes.countVisits(view.node(nodeId));
    return here.flatMap(({ id }): [string, Visits][] => (counts?.[id] ? [[id, counts[id]]] : []));
  });
  return new Map((await Promise.all(byNode)).flat());
}

/**
 * Compares new tasks with the old tasks, which are out of rotation and act as a control: they receive the reads that the new tasks fail, and
 * some writes after failed writes. Each control error cancels one new error. The remainder must significantly exceed the old
 * tasks' usual error rate. If the old tasks have had too little traffic, `isCertain` is false.
 */
export function compareVisits(
  fresh: Visits[],
  old: Visits[],
  stage: CheckStage,
): { isCertain: boolean; text: string } | undefined {
  const results = [readsOf, writesOf].flatMap((part) => {
    const total = (all: Visits[]): Visits => all.map(part).reduce(sum, NO_VISITS);
    const [freshTotal, controls] = [total(fresh), total(old)];
    const usual = sum(controls, total(old.flatMap(({ before }) => before ?? [])));
    const own = { requests: freshTotal.requests, errors: freshTotal.errors - controls.errors };
    if (own.errors < MIN_ERRORS[stage] || controls.requests < MIN_CONTROLS) return [];
    // Retried requests that are still in flight are not counted yet.
    const isCertain = errorRate(controls) < 0.5 && isClearlyWorse(own, usual, SIGNIFICANCE[stage]);
    return isCertain || usual.errors === 0 ? [{ isCertain, text: errorsText(freshTotal, usual) }] : [];
  });
  return results.find(({ isCertain }) => isCertain) ?? results[0];
}

/** Like {@link compareVisits} when no old task is left. `before` holds the old tasks' counts from just before they stopped. */
export function compareWithBefore(
  fresh: Visits[],
  before: Visits,
  stage: CheckStage,
): ReturnType<typeof compareVisits> {
  const freshTotal = fresh.reduce(sum, NO_VISITS);
  const isWorse =
    before.requests >= MIN_REFERENCE
      ? isClearlyWorse(freshTotal, before, SIGNIFICANCE[stage])
      : stage === "last" && before.errors === 0 && errorRate(freshTotal) >= MAX_ERROR_RATE;
  return isWorse && freshTotal.errors >= MIN_ERRORS.early
    ? { isCertain: true, text: errorsText(freshTotal, before) }
    : undefined;
}

export const errorsText = (fresh: Visits, old: Visits): string =>
  `returns errors to visitors (${countsText(fresh, old)})`;
