import { isDeepStrictEqual } from "node:util";
import { append, CreelError, type Millis, messageOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { write } from "@creel/shared/kind";
import { contentOf, DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import type { LoopOptions } from "../../feature.ts";
import type { Loop } from "../../loops/mod.ts";
import { isOptional } from "./optional.ts";
import { begin, prepare, spreadValues } from "./prepare.ts";
import { abortProbations, passProbations, removeEndedProbations, skipProbations } from "./probation.ts";
import { keptWarnings, removeObsolete, restoreDisplaced } from "./removals.ts";
import { type Round, requestContext, serviceIn } from "./round.ts";
import { advanceSteps, stopsAll } from "./steps.ts";
import { undo } from "./undo.ts";

const MAX_WARNINGS = 100;

/** Carries the deployments of each stack through, one after the other. */
export function deployments({ planning, checks }: LoopOptions): Loop {
  let leadsSince: Millis | undefined;
  return (view, _changed, context) => {
    leadsSince ??= context.now;
    const skipped = planning ? skipProbations(view) : [];
    if (skipped.length > 0) return { actions: skipped };
    const open = view
      .of(DEPLOYMENTS)
      .list()
      .filter((each) => !hasEnded(each))
      .sort((a, b) => a.number - b.number);
    const requests = requestContext(view, context, checks);
    const actions: Action[] = [...removeEndedProbations(view), ...restoreDisplaced(requests)];
    let wakeAt = Number.POSITIVE_INFINITY;
    for (const [stored, next] of Map.groupBy(open, ({ stack }) => stack).values()) {
      const round: Round = {
        view,
        now: context.now,
        deployment: structuredClone(stored),
        content: contentOf(view, stored.content),
        requests,
        planning,
        isAwaited: next !== undefined,
        actions: [],
        warnings: [],
        wakeAt,
      };
      advance(round, leadsSince);
      const { deployment } = round;
      deployment.warnings = [...new Set([...deployment.warnings, ...round.warnings])].slice(0, MAX_WARNINGS);
      append(actions, round.actions);
      if (!isDeepStrictEqual(deployment, stored))
        actions.push(write([DEPLOYMENTS.put(deployment, stored.meta.version)]));
      wakeAt = round.wakeAt;
    }
    return Number.isFinite(wakeAt) ? { actions, wakeAt } : { actions };
  };
}

function advance(round: Round, leadsSince: Millis): void {
  const { deployment } = round;
  try {
    if (deployment.state === "queued") begin(round);
    if (deployment.state === "preparing" && (round.actions.length > 0 || !prepare(round))) return;
    deployment.state = "running";
    advanceSteps(round);
  } catch (error) {
    if (!(error instanceof CreelError)) throw error;
    deployment.refused = true;
    abortProbations(round);
    undo(round);
    end(round, "failed", [messageOf(error)]);
    return;
  }
  const mustStop = deployment.steps.some((step) => stopsAll(round, step));
  if (mustStop) abortProbations(round);
  else passProbations(round, leadsSince);
  if (!mustStop && !deployment.steps.every(({ state }) => ["done", "failed", "skipped"].includes(state)))
    return;
  const errors = deployment.steps
    .filter((step) => step.error !== "" && !isOptional(round, step))
    .map(({ service, error }) =>
      [serviceIn(round, service).origin, `service ${service} ${error}`].filter(Boolean).join(": "),
    );
  if (errors.length === 0 && !mustStop && !removeObsolete(round)) return;
  append(round.warnings, keptWarnings(round));
  if (mustStop) undo(round);
  else spreadValues(round);
  end(round, errors.length > 0 ? "failed" : "completed", errors);
}

function end({ deployment, now }: Round, state: "completed" | "failed", errors: string[]): void {
  for (const step of deployment.steps)
    if (step.state === "waiting" || step.state === "due") step.state = "skipped";
  Object.assign(deployment, { state, error: errors.join("\n"), endedAt: now, probationUntil: 0, before: "" });
}
