import { isDeepStrictEqual } from "node:util";
import type { Millis } from "@creel/shared";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { contentOf, DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import type { LoopOptions } from "../../../../feature.ts";
import type { Loop, LoopContext, LoopResult } from "../../../../orchestration/loops/loop.ts";
import type { StoreView } from "../../../../state/store/mod.ts";
import { workflowLoop } from "../../../../workflows/loop.ts";
import { type Round, requestContext } from "../round.ts";
import { cancel, failOnRejection, stepsOf } from "./phases.ts";

const MAX_WARNINGS = 100;

const hasWorkLeft = (each: Deployment): boolean =>
  !hasEnded(each) || each.displaced.length > 0 || each.steps.some(({ mayReturn }) => mayReturn);

/** Executes each stack's deployments, one at a time. */
export function deployments({ isDryRun, checks }: LoopOptions): Loop {
  let leadsSince: Millis | undefined;
  const rounds = (view: StoreView, context: LoopContext): Round[] => {
    const { now, newId } = context;
    leadsSince ??= now;
    const common = {
      view,
      now,
      newId,
      leadsSince,
      isDryRun,
      requests: requestContext(view, context, checks),
    };
    const open = view
      .list(DEPLOYMENTS)
      .filter(hasWorkLeft)
      .sort((a, b) => a.number - b.number);
    const queued = open.filter((each) => !hasEnded(each) && !each.cancellation);
    return open.map((stored) => ({
      ...common,
      deployment: structuredClone(stored),
      content: contentOf(view, stored.content),
      isAwaited: queued.some(({ stack, number }) => stack === stored.stack && number > stored.number),
      actions: [],
      warnings: [],
      wakeAt: Infinity,
    }));
  };
  return workflowLoop({ rounds, stepsOf, cancel, onError: failOnRejection, record }, checks);
}

function record(round: Round): LoopResult {
  const { view, deployment, actions, warnings, wakeAt } = round;
  deployment.warnings = [...new Set([...deployment.warnings, ...warnings])].slice(0, MAX_WARNINGS);
  if (!isDeepStrictEqual(deployment, view.of(DEPLOYMENTS).get(deployment.id)))
    actions.push(write([DEPLOYMENTS.put(deployment, deployment.meta?.version)]));
  return { actions, wakeAt };
}
