import { Overlap, Probation, SiteWatch } from "../gen/creel/cluster/v1/probation.ts";
import { migrateRecord } from "../migrations/raft.ts";
import { defineKind, type Kind, type Objects } from "./kind.ts";

/**
 * One service's progress in a deployment, through all phases. The probation is one of them, and is shared by the deployment's
 * services. Only the protobuf message and the stored kind call the whole record a probation, because released names cannot change.
 */
export type Rollout = Probation;

/** The rollouts by the ids of their services. */
export const ROLLOUTS: Kind<Rollout> = defineKind("probation", {
  encode: (rollout) => Probation.encode(rollout),
  decode: (bytes) => migrateRecord("probation", Probation.decode(bytes)),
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
