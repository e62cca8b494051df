import { CreelError, type Millis, messageOf, newId, type Random } from "@creel/shared";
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
  const actions: Action[] = [];
  let wakeAt = Number.POSITIVE_INFINITY;
  for (const loop of loops) {
    const result = runLoop(loop, view, changed, context);
    for (const action of result.actions) actions.push(action);
    if (result.wakeAt !== undefined) wakeAt = Math.min(wakeAt, result.wakeAt);
  }
  return wakeAt === Number.POSITIVE_INFINITY ? { actions } : { actions, wakeAt };
}

function runLoop(
  { name, run }: NamedLoop,
  view: StoreView,
  changed: ChangeSet,
  context: LoopContext,
): LoopResult {
  try {
    return run(view, changed, context);
  } catch (error) {
    throw new CreelError(
      "internal",
      { message: `the ${name} loop failed: ${messageOf(error)}` },
      { cause: error },
    );
  }
}
