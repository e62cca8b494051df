// Waits for long-running cluster operations and shows their progress.

import { type Clock, sleep } from "@creel/shared/clock";
import { clientClock } from "../clock.ts";
import type { Context } from "../context.ts";
import { DaemonError, Exit, isRefusal } from "../error.ts";

const POLL_MS = 200;
const INTERRUPTED = 130;
/** How long the managers may be unreachable, such as during an election or a restart. */
export const OUTAGE_MS = 60_000;

/** A long-running operation, such as a deployment, backup, job run or node retirement. */
export interface FollowedOperation<State> {
  /** The message after Ctrl-C that says what continues in the cluster. Absent if the client itself does the work. */
  interruptMessage?: string;
  /** From the managers' stream, or {@link polled}. */
  states(signal: AbortSignal): AsyncIterable<State>;
  /** Shows a state, and returns true to stop waiting. */
  show(state: State): boolean | Promise<boolean>;
}

/** Shows an operation until it finishes, and returns its last state. Ctrl-C stops the waiting, not the operation. */
export async function follow<State>({ warn }: Context, work: FollowedOperation<State>): Promise<State> {
  const interrupt = new AbortController();
  const stop = () => interrupt.abort();
  if (work.interruptMessage) process.once("SIGINT", stop);
  try {
    return await until(work.states(interrupt.signal), work.show);
  } catch (error) {
    if (!interrupt.signal.aborted) throw error;
    warn(`Waiting was interrupted; ${work.interruptMessage}`);
    throw new Exit(INTERRUPTED);
  } finally {
    process.off("SIGINT", stop);
  }
}

/** Returns the first state that `accepts` approves. Throws if the stream ends first. */
export async function until<State>(
  states: AsyncIterable<State>,
  accepts: (state: State) => boolean | Promise<boolean>,
): Promise<State> {
  for await (const state of states) if (await accepts(state)) return state;
  throw new DaemonError(0, "the manager closed the connection");
}

export interface PollOptions {
  signal?: AbortSignal;
  everyMs?: number;
  outageMs?: number;
  clock?: Clock;
}

/** Polls `request` and yields each response. Errors are tolerated for `outageMs`, unless the daemon rejected the request. */
export async function* polled<State>(
  request: () => Promise<State>,
  { signal, everyMs = POLL_MS, outageMs = 0, clock = clientClock }: PollOptions = {},
): AsyncGenerator<State> {
  for (let lastSuccessAt = clock.now(); ; signal?.throwIfAborted()) {
    try {
      yield await request();
      lastSuccessAt = clock.now();
    } catch (error) {
      if (outageMs === 0 || isRefusal(error) || clock.now() - lastSuccessAt > outageMs) throw error;
    }
    await sleep(clock, everyMs, signal);
  }
}
