import { isDeepStrictEqual } from "node:util";
import { append, type Millis } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { write } from "@creel/shared/kind";
import { contentOf, DEPLOYMENTS, hasEnded } from "@creel/shared/kinds/deployment";
import type { LoopOptions } from "../../feature.ts";
import type { Loop } from "../../loops/mod.ts";
import { advance } from "./phases.ts";
import { removeEndedProbations, skipProbations } from "./probation.ts";
import { restoreDisplaced } from "./removals.ts";
import { type Round, requestContext } from "./round.ts";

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
        leadsSince,
        deployment: structuredClone(stored),
        content: contentOf(view, stored.content),
        requests,
        planning,
        isAwaited: next !== undefined,
        actions: [],
        warnings: [],
        wakeAt,
      };
      advance(round);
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
