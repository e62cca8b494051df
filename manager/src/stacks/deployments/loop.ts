import { isDeepStrictEqual } from "node:util";
import type { Millis } from "@creel/shared";
import { write } from "@creel/shared/kind";
import { contentOf, DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import type { LoopOptions } from "../../feature.ts";
import type { Loop, LoopContext, LoopResult } from "../../loops/loop.ts";
import { workflowLoop } from "../../runner/loop.ts";
import type { StoreView } from "../../store/mod.ts";
import { forgetManualChanges } from "../manual-changes.ts";
import { removeEndedRollouts } from "../rollout/end.ts";
import { removeEndedWatches } from "../rollout/sites.ts";
import { type Round, requestContext } from "../round.ts";
import { cancel, refuse, stepsOf } from "./phases.ts";
import { removeKilledJobs } from "./queue.ts";

const MAX_WARNINGS = 100;

/** Carries the deployments of each stack through, one after the other. */
export function deployments({ planning, checks }: LoopOptions): Loop {
  let leadsSince: Millis | undefined;
  const turns = (view: StoreView, context: LoopContext): Round[] => {
    const { now } = context;
    leadsSince ??= now;
    const common = { view, now, leadsSince, planning, requests: requestContext(view, context, checks) };
    const open = view
      .of(DEPLOYMENTS)
      .list()
      .filter(
        (each) =>
          !hasEnded(each) || each.displaced.length > 0 || each.steps.some(({ mayReturn }) => mayReturn),
      )
      .sort((a, b) => a.number - b.number);
    const queues = Map.groupBy(open, ({ stack }) => stack);
    return open.map((stored) => {
      const queue = queues.get(stored.stack)?.filter((each) => !hasEnded(each)) ?? [];
      return {
        ...common,
        deployment: structuredClone(stored),
        content: contentOf(view, stored.content),
        isBehind: stored !== queue[0],
        isAwaited: queue.some(({ number, cancellation }) => number > stored.number && !cancellation),
        actions: [],
        warnings: [],
        wakeAt: Infinity,
      };
    });
  };
  const run = workflowLoop({ turns, stepsOf, cancel, onError: refuse, record }, checks);
  return (view, changed, context) => {
    const ended = removeEndedRollouts(view, context.now);
    const leftovers = [
      ...ended.actions,
      ...removeEndedWatches(view),
      ...removeKilledJobs(view),
      ...forgetManualChanges(view),
    ];
    const running = run(view, changed, context);
    const actions = [...leftovers, ...running.actions];
    const wakeAt = Math.min(running.wakeAt ?? Infinity, planning ? Infinity : ended.wakeAt);
    return Number.isFinite(wakeAt) ? { actions, wakeAt } : { actions };
  };
}

function record(round: Round): LoopResult {
  const { view, deployment, actions, warnings, wakeAt } = round;
  deployment.warnings = [...new Set([...deployment.warnings, ...warnings])].slice(0, MAX_WARNINGS);
  if (!isDeepStrictEqual(deployment, view.of(DEPLOYMENTS).get(deployment.id)))
    actions.push(write([DEPLOYMENTS.put(deployment, deployment.meta?.version)]));
  return { actions, wakeAt };
}
