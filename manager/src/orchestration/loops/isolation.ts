import { Backoff, type Logger, type Millis, messageOf } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { LoopFailure } from "@creel/shared/gen/cluster/v1/objects.ts";
import { fullChange, type StoreView } from "../../state/store/mod.ts";
import { putCluster } from "./actions.ts";
import type { Loop, NamedLoop } from "./loop.ts";

const MIN_RETRY_MS = 200;
const MAX_RETRY_MS = 10_000;
const MAX_ERROR = 500;

/** The loops and controllers that are currently failing, within one leadership term. */
export class FailureTracker {
  readonly #byName = new Map<string, LoopFailure>();
  readonly #log: Logger;
  readonly #onChange: () => void;

  constructor(logger: Logger, onChange: () => void = () => {}) {
    this.#log = logger;
    this.#onChange = onChange;
  }

  add(loop: string, thrown: unknown, now: Millis): void {
    const error = messageOf(thrown).slice(0, MAX_ERROR);
    this.#log.error({ loop, error, stack: (thrown as Error).stack }, "a loop failed; retrying");
    if (this.#byName.has(loop)) return;
    this.#byName.set(loop, { loop, error, since: now });
    this.#onChange();
  }

  remove(loop: string): void {
    if (this.#byName.delete(loop)) this.#onChange();
  }

  list(): LoopFailure[] {
    return [...this.#byName.values()];
  }
}

/**
 * Wraps the loops so that each fails independently. A loop that throws is skipped, then retried after a backoff with empty
 * caches on the full state. An extra final loop stores the failures in the cluster object, so that every manager can show them.
 */
export function isolateLoops(create: () => NamedLoop[], failures: FailureTracker): NamedLoop[] {
  const isolate = ({ name, run: first }: NamedLoop, position: number): NamedLoop => {
    let loop: Loop | undefined = first;
    let retryAt: Millis = 0;
    const backoff = new Backoff(MIN_RETRY_MS, MAX_RETRY_MS);
    const run: Loop = (view, changed, context) => {
      if (!loop && context.now < retryAt) return { actions: [], wakeAt: retryAt };
      try {
        const changes = loop ? changed : fullChange(view.index, view.time);
        loop ??= create()[position]!.run;
        const result = loop(view, changes, context);
        failures.remove(name);
        backoff.reset();
        return result;
      } catch (thrown) {
        failures.add(name, thrown, context.now);
        loop = undefined;
        retryAt = context.now + backoff.next();
        return { actions: [], wakeAt: retryAt };
      }
    };
    return { name, run };
  };
  const record: Loop = (view) => ({ actions: recordFailures(view, failures.list()) });
  return [...create().map(isolate), { name: "failures", run: record }];
}

function recordFailures(view: StoreView, failingLoops: LoopFailure[]): Action[] {
  const cluster = view.cluster();
  const names = (failures: LoopFailure[]) => failures.map(({ loop }) => loop).join();
  if (cluster.id === "" || names(cluster.failingLoops) === names(failingLoops)) return [];
  return [putCluster({ ...cluster, failingLoops })];
}
