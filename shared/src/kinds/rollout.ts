import { Overlap, Probation, SiteWatch, UpdatePlan } from "../gen/creel/cluster/v1/probation.ts";
import { defineKind, type Kind, type Objects } from "./kind.ts";

/** How far a deployment has come with one service. The stored message keeps its released name. */
export type Rollout = Probation;

/** The rollouts by the ids of their services. */
export const ROLLOUTS: Kind<Rollout> = defineKind("probation", {
  encode: (rollout) => Probation.encode(rollout),
  decode: (bytes) => withPhase(Probation.decode(bytes)),
});

/** The sites that deployments watch, by stack. */
export const SITE_WATCHES: Kind<SiteWatch> = defineKind("site-watch", SiteWatch);

/** Whether a deployment is replacing or judging the service's tasks. */
export function isRollingOut(
  view: { of(kind: Kind<Rollout>): Objects<Rollout> },
  serviceId: string,
): boolean {
  return view.of(ROLLOUTS).get(serviceId)?.plan.isSupervised ?? false;
}

/** Whether new tasks start beside the old ones. */
export function startsBeside({ overlap, baseline }: Rollout): boolean {
  if (overlap !== Overlap.OVERLAP_IF_HTTP) return overlap === Overlap.OVERLAP_ALWAYS;
  return Object.values(baseline?.answers ?? {}).some(({ answers }) =>
    answers.some(({ status }) => status > 0),
  );
}

/** A leader of 0.4.0 stores neither phase nor plan. These leave all tasks and traffic as they are until the next transition. */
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
