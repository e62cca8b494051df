import { type Logger, type Millis, messageOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { LoopFailure } from "@creel/shared/gen/cluster/v1/objects.ts";
import { fullChange, type StoreView } from "../store/mod.ts";
import type { Loop, NamedLoop } from "./loop.ts";

const MIN_RETRY_MS = 200;
const MAX_RETRY_MS = 10_000;
const MAX_ERROR = 500;

/**
 * The loops of `create`, of which each fails alone: one that throws is left out of the rounds, and tried again later with
 * empty caches on the whole state. A last loop records the failures in the cluster object, so that every manager can show them.
 */
export function isolateLoops(create: () => NamedLoop[], logger: Logger): NamedLoop[] {
  const failures = new Map<string, LoopFailure>();
  const isolate = ({ name, run: first }: NamedLoop, position: number): NamedLoop => {
    let loop: Loop | undefined = first;
    let retryAt: Millis = 0;
    let retryMs = MIN_RETRY_MS;
    const run: Loop = (view, changed, context) => {
      if (!loop && context.now < retryAt) return { actions: [], wakeAt: retryAt };
      try {
        const changes = loop ? changed : fullChange(view.index, view.time);
        loop ??= create()[position]!.run;
        const result = loop(view, changes, context);
        failures.delete(name);
        retryMs = MIN_RETRY_MS;
        return result;
      } catch (thrown) {
        const error = messageOf(thrown).slice(0, MAX_ERROR);
        logger.error({ loop: name, error, stack: (thrown as Error).stack }, "a loop failed; retrying");
        if (!failures.has(name)) failures.set(name, { loop: name, error, since: context.now });
        loop = undefined;
        retryAt = context.now + retryMs;
        retryMs = Math.min(2 * retryMs, MAX_RETRY_MS);
        return { actions: [], wakeAt: retryAt };
      }
    };
    return { name, run };
  };
  const record: Loop = (view) => ({ actions: recordFailures(view, [...failures.values()]) });
  return [...create().map(isolate), { name: "failures", run: record }];
}

function recordFailures(view: StoreView, failingLoops: LoopFailure[]): Action[] {
  const cluster = view.cluster();
  const names = (failures: LoopFailure[]) => failures.map(({ loop }) => loop).join();
  if (cluster.id === "" || names(cluster.failingLoops) === names(failingLoops)) return [];
  const value = { cluster: { ...cluster, failingLoops }, ifVersion: cluster.meta?.version ?? 0 };
  return [{ kind: { $case: "putCluster", value } }];
}
