import {
  type Clock,
  CreelError,
  type ErrorCode,
  isCreelError,
  messageOf,
  Semaphore,
  withTimeout,
} from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { LogIndex } from "node-raft-server";
import type { Replica } from "../state/replica/replica.ts";
import type { StoreView } from "../state/store/mod.ts";

const MAX_QUEUED = 1_000;
const EARLIER_CHANGE_TIMEOUT_MS = 20_000;

/** The errors of a proposal that was not appended to the log. */
const NOT_APPENDED: readonly ErrorCode[] = [
  "no_leader",
  "not_leader",
  "queue_full",
  "too_large",
  "disk_full",
  "nodes_outdated",
];

/**
 * Makes the leader's decisions serializable: each one sees the changes that are proposed before it.
 *
 * A request is checked on a view that records what the check reads. If a proposal in flight changes any of that, the request
 * waits for it and is checked again. Otherwise it is proposed at once, so independent requests commit in parallel. The store
 * cannot do this instead: if it refused an entry that an earlier release applies, the managers would diverge.
 */
export class Serializer {
  readonly #replica: Replica;
  readonly #clock: Clock;
  /** Held while deciding and proposing, so that later proposals cannot starve a decision that waits. */
  readonly #turn = new Semaphore(1);
  /** Requests wait here for the turn, so that a round of the loops waits for one request at most. */
  readonly #queue = new Semaphore(1, MAX_QUEUED);
  readonly #requests = new Set<Promise<unknown>>();

  constructor(replica: Replica, clock: Clock) {
    this.#replica = replica;
    this.#clock = clock;
  }

  /** Commits the actions that `check` returns. It may be called several times, and throws to refuse the request. */
  async request<T extends { actions: Action[] }>(check: (view: StoreView) => T): Promise<[T, LogIndex]> {
    const decide = async (): Promise<[T, Promise<LogIndex> | LogIndex]> => {
      for (;;) {
        this.#replica.requireLeader();
        const reads = new Set<string>();
        const view = this.#replica.view();
        const proposal = check(view.recording(reads));
        const earlier = this.#replica.proposalsWriting(reads);
        if (earlier.length === 0)
          return [proposal, proposal.actions.length > 0 ? this.#commit(proposal.actions) : view.index];
        const what = "a majority of the managers";
        await withTimeout(this.#clock, EARLIER_CHANGE_TIMEOUT_MS, what, Promise.all(earlier));
      }
    };
    const [proposal, index] = await this.#queue.run(() => this.#turn.run(decide));
    return [proposal, await index];
  }

  /**
   * Starts a round of the loops once no request is in flight. Loops read everything and cannot be run again, but deployments
   * make requests too. `start` must propose before its first `await`.
   */
  async round<T>(start: () => Promise<T>): Promise<T> {
    const [result] = await this.#turn.run(async () => {
      if (this.#requests.size > 0) await Promise.all(this.#requests);
      return [start()] as const;
    });
    return result;
  }

  #commit(actions: Action[]): Promise<LogIndex> {
    const committed = this.#replica.propose(actions).then(
      ({ index, refusals: [refusal] }) => {
        if (refusal) throw new CreelError(refusal.code, refusal.params);
        return index;
      },
      (error: unknown) => {
        throw NOT_APPENDED.some((code) => isCreelError(error, code)) ? error : unknownOutcome(error);
      },
    );
    const settled: Promise<unknown> = Promise.allSettled([committed]).then(() =>
      this.#requests.delete(settled),
    );
    this.#requests.add(settled);
    return committed;
  }
}

/** The error of a request that may have been applied, or may still be. */
export function unknownOutcome(cause: unknown): CreelError {
  const { message } = new CreelError("proposal_dropped");
  const reason = isCreelError(cause, "proposal_dropped") ? "the leader changed" : messageOf(cause);
  return CreelError.withText("proposal_dropped", `${message} (${reason})`, cause);
}
