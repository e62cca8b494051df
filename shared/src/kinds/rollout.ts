import { Overlap, Probation, SiteWatch, UpdatePlan } from "../gen/creel/cluster/v1/probation.ts";
import { defineKind, type Kind, type Objects } from "./kind.ts";

/** One service's progress in a deployment. The protobuf message keeps its released name. */
export type Rollout = Probation;

/** The rollouts by the ids of their services. */
export const ROLLOUTS: Kind<Rollout> = defineKind("probation", {
  encode: (rollout) => Probation.encode(rollout),
  decode: (bytes) => withPhase(Probation.decode(bytes)),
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

/** Fills in the phase and plan, which a 0.4.0 leader does not store. These defaults change nothing until the next transition. */
function withPhase(rollout: Rollout): Rollout {
  if (rollout.phase !== "") return rollout;
  const { passed, hasChecks, earlier, admitted } = rollout;
  const plan = UpdatePlan.fromPartial({
    startFirst: startsBeside(rollout),
    isHeld: true,
    isSupervised: true,
    staysOpen: true,
    traffic: "both",
    needsClearance: hasChecks && !passed,
    cleared: [...earlier, ...admitted],
  });
  return { ...rollout, phase: passed ? "finishing" : "starting", plan };
}
