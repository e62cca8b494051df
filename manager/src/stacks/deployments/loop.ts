import { isDeepStrictEqual } from "node:util";
import { append, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { write } from "@creel/shared/kind";
import { contentOf, DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import type { LoopOptions } from "../../feature.ts";
import type { Loop } from "../../loops/mod.ts";
import { forgetManualChanges } from "../manual-changes.ts";
import { removeEndedRollouts } from "../rollout/end.ts";
import { removeEndedWatches } from "../rollout/sites.ts";
import { type Round, requestContext } from "../round.ts";
import { advance, noteWait } from "./phases.ts";
import { removeKilledJobs } from "./queue.ts";
import { restoreDisplaced } from "./removals.ts";

const MAX_WARNINGS = 100;

/** Carries the deployments of each stack through, one after the other. */
export function deployments({ planning, checks }: LoopOptions): Loop {
  let leadsSince: Millis | undefined;
  return (view, _changed, context) => {
    leadsSince ??= context.now;
    const open = view
      .of(DEPLOYMENTS)
      .list()
      .filter((each) => !hasEnded(each))
      .sort((a, b) => a.number - b.number);
    const requests = requestContext(view, context, checks);
    const ended = removeEndedRollouts(view, context.now);
    const actions: Action[] = [
      ...ended.actions,
      ...removeEndedWatches(view),
      ...restoreDisplaced(requests),
      ...removeKilledJobs(view),
      ...forgetManualChanges(view),
    ];
    let wakeAt = planning ? Number.POSITIVE_INFINITY : ended.wakeAt;
    const queues = Map.groupBy(open, ({ stack }) => stack);
    for (const stored of open) {
      const [first, ...later] = queues.get(stored.stack) ?? [];
      const round: Round = {
        view,
        now: context.now,
        leadsSince,
        deployment: structuredClone(stored),
        content: contentOf(view, stored.content),
        requests,
        planning,
        isAwaited: later.some(({ cancellation }) => !cancellation),
        actions: [],
        warnings: [],
        wakeAt,
      };
      const { deployment } = round;
      if (stored === first || stored.cancellation) advance(round);
      else noteWait(round, stored.changes);
      deployment.warnings = [...new Set([...deployment.warnings, ...round.warnings])].slice(0, MAX_WARNINGS);
      append(actions, round.actions);
      if (!isDeepStrictEqual(deployment, stored))
        actions.push(write([DEPLOYMENTS.put(deployment, stored.meta.version)]));
      wakeAt = round.wakeAt;
    }
    return Number.isFinite(wakeAt) ? { actions, wakeAt } : { actions };
  };
}
