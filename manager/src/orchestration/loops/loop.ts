import { CreelError, type Millis, messageOf, minOf, newId, type Random } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { ChangeSet, StoreView } from "../../state/store/mod.ts";

/** Input of a loop besides the store. */
export interface LoopContext {
  now: Millis;
  /** A new task id. Ids are part of the actions, as applying them has to be deterministic. */
  newId(): string;
  /** A new secret of 32 bytes; part of the actions, like ids. */
  newSecret(): Buffer;
}

/** The context of one round. */
export function loopContext(now: Millis, random: Random): LoopContext {
  return { now, newId: () => newId(random), newSecret: () => Buffer.from(random.bytes(32)) };
}

/** Actions to propose, and when to run the loop again although nothing has changed. */
export interface LoopResult {
  actions: Action[];
  /** Absent or infinite: not until something changes. */
  wakeAt?: Millis;
}

/**
 * A reconciliation loop: compares the store with the desired state and returns actions that bring it closer. Its only
 * state are caches that it can rebuild from the view.
 */
export type Loop = (view: StoreView, changed: ChangeSet, context: LoopContext) => LoopResult;

/** A loop with its name for error messages. */
export interface NamedLoop {
  readonly name: string;
  readonly run: Loop;
}

/**
 * Runs all loops on the same view. The caller proposes the actions in order and waits until each is applied or lost;
 * the next round's `changed` covers everything applied since this view. The returned `wakeAt` replaces that of the
 * previous round.
 */
export function runLoops(
  loops: readonly NamedLoop[],
  view: StoreView,
  changed: ChangeSet,
  context: LoopContext,
): LoopResult {
  const results = loops.map(({ name, run }) => {
    try {
      return run(view, changed, context);
    } catch (cause) {
      throw new CreelError(
        "internal",
        { message: `the ${name} loop failed: ${messageOf(cause)}` },
        { cause },
      );
    }
  });
  return mergeResults(results);
}

/** All actions in order, with the earliest finite `wakeAt`. */
export function mergeResults(results: Partial<LoopResult>[]): LoopResult {
  const actions = results.flatMap((result) => result.actions ?? []);
  const times = results.flatMap((result) => result.wakeAt ?? []).filter(Number.isFinite);
  return times.length > 0 ? { actions, wakeAt: minOf(times) } : { actions };
}
