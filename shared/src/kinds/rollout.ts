import { Overlap, Rollout, SiteWatch } from "../gen/creel/cluster/v1/probation.ts";
import { migrateRecord } from "../migrations/raft.ts";
import { defineKind, type Kind, type Objects } from "./kind.ts";

/** The rollouts by the ids of their services. The stored kind is named after one of their phases. */
export const ROLLOUTS: Kind<Rollout> = defineKind("probation", {
  encode: (rollout) => Rollout.encode(rollout),
  decode: (bytes) => migrateRecord("probation", Rollout.decode(bytes)),
});

/** The sites that deployments watch, by stack. */
export const SITE_WATCHES: Kind<SiteWatch> = defineKind("site-watch", SiteWatch);

/** Whether a deployment is replacing or monitoring the service's tasks. */
export function isRollingOut(
  view: { of(kind: Kind<Rollout>): Objects<Rollout> },
  serviceId: string,
): boolean {
  return view.of(ROLLOUTS).get(serviceId)?.plan.isSupervised ?? false;
}

/** Whether new tasks start while the old ones still run. */
export function startsBeside({ overlap, baseline }: Rollout): boolean {
  if (overlap !== Overlap.OVERLAP_IF_HTTP) return overlap === Overlap.OVERLAP_ALWAYS;
  return Object.values(baseline?.answers ?? {}).some(({ answers }) =>
    answers.some(({ status }) => status > 0),
  );
}
