import { CreelError, type ErrorCode } from "../errors/mod.ts";
import { type Clock, elapsed, type Millis, sleep } from "../time/clock.ts";
import { leaderOf } from "./client.ts";

const RETRY_MS = 300;
/** The managers have no leader, or it changed during the call. */
const NO_LEADER: readonly ErrorCode[] = ["no_leader", "not_leader", "proposal_dropped"];
/** The manager did not respond. */
const UNREACHABLE: readonly ErrorCode[] = ["remote_unreachable", "clocks_differ", "timeout", "stopped"];

/** Whether the same call may succeed on another manager, or a moment later. */
export function isRetryable(error: unknown): error is CreelError {
  return error instanceof CreelError && (hasNoLeader(error) || UNREACHABLE.includes(error.code));
}

function hasNoLeader(error: CreelError): boolean {
  return NO_LEADER.includes(error.code);
}

export interface LeaderCallOptions {
  /** host:port of the managers, in the order in which they are tried. */
  managers: readonly string[];
  clock: Clock;
  /** How long to retry while the managers elect a leader; 0: one attempt on each manager. */
  retryForMs: Millis;
  /** Also retry while no manager is reachable; otherwise the call fails after one attempt on each. */
  retryUnreachable?: boolean;
}

/**
 * Makes a unary call that only the leader accepts, by passing each manager's address to `call` until one succeeds. If a
 * follower names the leader, that address is tried next. Non-retryable errors are thrown immediately.
 */
export async function callLeader<T>(
  { managers, clock, retryForMs, retryUnreachable = false }: LeaderCallOptions,
  call: (addr: string) => Promise<T>,
): Promise<T> {
  const deadline = elapsed(clock) + retryForMs;
  for (;;) {
    const errors: CreelError[] = [];
    const tried = new Set<string>();
    const queue = [...managers];
    for (let addr = queue.shift(); addr !== undefined; addr = queue.shift()) {
      if (tried.has(addr)) continue;
      tried.add(addr);
      try {
        return await call(addr);
      } catch (error) {
        if (!isRetryable(error)) throw error;
        errors.push(error);
        const leader = leaderOf(error);
        if (leader) queue.unshift(leader);
      }
    }
    const retry = retryUnreachable || errors.some(hasNoLeader);
    if (!retry || elapsed(clock) >= deadline) throw finalError(errors.at(-1));
    await sleep(clock, RETRY_MS);
  }
}

/** Converts `not_leader` to `no_leader`, since the caller cannot follow the redirect. */
function finalError(last: CreelError | undefined): CreelError {
  if (last && last.code !== "not_leader") return last;
  return new CreelError("no_leader", {}, { cause: last });
}
