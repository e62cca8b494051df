import { type Clock, CreelError } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Refusal } from "../store/mod.ts";
import type { ProposalResult } from "./replica.ts";

/** Changes in one Raft entry. Larger entries would delay followers and the leader's loops. */
const MAX_CHANGES_PER_ENTRY = 1_000;
const MAX_QUEUED = 20_000;

/** The number of changes in an action. */
function changeCount({ kind }: Action): number {
  switch (kind?.$case) {
    case "createTasks":
    case "allocateTasks":
    case "assignTasks":
      return kind.value.tasks.length;
    case "setDesiredState":
    case "removeTasks":
      return kind.value.taskIds.length;
    case "statusBatch":
      return kind.value.updates.length;
    default:
      return 1;
  }
}

/** Splits actions into entries of at most {@link MAX_CHANGES_PER_ENTRY} changes; a single larger action gets its own. */
export function splitIntoEntries(actions: Action[]): Action[][] {
  const entries: Action[][] = [];
  let size = Number.POSITIVE_INFINITY;
  for (const action of actions) {
    const count = changeCount(action);
    if (size + count > MAX_CHANGES_PER_ENTRY) {
      entries.push([]);
      size = 0;
    }
    entries.at(-1)!.push(action);
    size += count;
  }
  return entries;
}

interface QueuedAction {
  action: Action;
  resolve: (refusals: readonly Refusal[]) => void;
  reject: (error: unknown) => void;
}

/**
 * Combines the small changes of many agents into few Raft entries: while one entry is being committed, new actions
 * are queued for the next one.
 */
export class Batcher {
  readonly #propose: (actions: Action[]) => Promise<ProposalResult>;
  readonly #clock: Clock;
  #queue: QueuedAction[] = [];
  #scheduled = false;

  constructor(propose: (actions: Action[]) => Promise<ProposalResult>, clock: Clock) {
    this.#propose = propose;
    this.#clock = clock;
  }

  /** Resolves with the refusals once the action has been applied. */
  add(action: Action): Promise<readonly Refusal[]> {
    if (this.#queue.length >= MAX_QUEUED) return Promise.reject(new CreelError("queue_full"));
    return new Promise((resolve, reject) => {
      this.#queue.push({ action, resolve, reject });
      if (!this.#scheduled) this.#clock.after(0, () => void this.#drain());
      this.#scheduled = true;
    });
  }

  async #drain(): Promise<void> {
    while (this.#queue.length > 0) {
      const [entry = []] = splitIntoEntries(this.#queue.map(({ action }) => action));
      const batch = this.#queue.splice(0, entry.length);
      try {
        const { refusals } = await this.#propose(entry);
        batch.forEach(({ resolve }, position) => {
          resolve(refusals.filter((refusal) => refusal.action === position));
        });
      } catch (error) {
        for (const { reject } of batch) reject(error);
      }
    }
    this.#scheduled = false;
  }
}
