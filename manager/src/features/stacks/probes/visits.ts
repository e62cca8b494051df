// Judges a new version by its visitors' requests, which the proxies count.
import type { Visits } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { StoreView, TaskRecord } from "../../../state/store/mod.ts";
import type { Nodes } from "./nodes.ts";
import { BAD_SHARE, CHANCE, countsText, errorShare, isClearlyWorse, NO_VISITS, sum } from "./statistics.ts";

/** One of the many checks during a probation, or its last. */
export type Look = "early" | "last";

/** Fewer errors are never blamed on the version. */
export const MIN_ERRORS = { early: 5, last: 3 };
/** With fewer requests, the old version is no measure. */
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

/** By the ids of the tasks whose nodes respond. */
export async function visitsOf(
  view: StoreView,
  nodes: Nodes,
  tasks: TaskRecord[],
): Promise<Map<string, Visits>> {
  const byNode = [...Map.groupBy(tasks, ({ nodeId }) => nodeId)].map(async ([nodeId, here]) => {
    const counts = await nodes.countVisits(view.node(nodeId));
    return here.flatMap(({ id }): [string, Visits][] => (counts?.[id] ? [[id, counts[id]]] : []));
  });
  return new Map((await Promise.all(byNode)).flat());
}

/**
 * Compares new tasks with old ones on standby, which get the reads that the new ones fail, and some writes after failed ones. Each error
 * that the old tasks have meanwhile cancels one. The rest must be clearly more than the old tasks usually have; if those have had too
 * few visitors to tell, the result is only a suspicion.
 */
export function compareVisits(
  fresh: Visits[],
  old: Visits[],
  look: Look,
): { isCertain: boolean; text: string } | undefined {
  const findings = [readsOf, writesOf].flatMap((part) => {
    const total = (all: Visits[]): Visits => all.map(part).reduce(sum, NO_VISITS);
    const [mine, controls] = [total(fresh), total(old)];
    const usual = sum(controls, total(old.flatMap(({ before }) => before ?? [])));
    const own = { requests: mine.requests, errors: mine.errors - controls.errors };
    if (own.errors < MIN_ERRORS[look] || controls.requests < MIN_CONTROLS) return [];
    // repeated requests that are still under way are not counted yet
    const isCertain = errorShare(controls) < 0.5 && isClearlyWorse(own, usual, CHANCE[look]);
    return isCertain || usual.errors === 0 ? [{ isCertain, text: errorsText(mine, usual) }] : [];
  });
  return findings.find(({ isCertain }) => isCertain) ?? findings[0];
}

/** The same if no old task is left. `before`: their visits just before they stopped. */
export function compareWithBefore(
  fresh: Visits[],
  before: Visits,
  look: Look,
): ReturnType<typeof compareVisits> {
  const mine = fresh.reduce(sum, NO_VISITS);
  const isWorse =
    before.requests >= MIN_REFERENCE
      ? isClearlyWorse(mine, before, CHANCE[look])
      : look === "last" && before.errors === 0 && errorShare(mine) >= BAD_SHARE;
  return isWorse && mine.errors >= MIN_ERRORS.early
    ? { isCertain: true, text: errorsText(mine, before) }
    : undefined;
}

export const errorsText = (fresh: Visits, old: Visits): string =>
  `returns errors to visitors (${countsText(fresh, old)})`;
