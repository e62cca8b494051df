// Waits for long-running cluster operations and shows their progress.

import { type Clock, sleep } from "@creel/shared/clock";
import { clientClock } from "../clock.ts";
import type { Context } from "../context.ts";
import { DaemonError, Exit } from "../error.ts";
import { Outage, type OutageOptions } from "./outage.ts";

const POLL_MS = 200;
const INTERRUPTED = 130;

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
  /** Without it, the first error is thrown. */
  outage?: OutageOptions;
  clock?: Clock;
}

/** Polls `request` and yields each response. */
export async function* polled<State>(
  request: () => Promise<State>,
  { signal, everyMs = POLL_MS, outage: options, clock = clientClock }: PollOptions = {},
): AsyncGenerator<State> {
  const outage = options && new Outage(clock, options);
  for (; ; signal?.throwIfAborted()) {
    try {
      yield await request();
      outage?.end();
    } catch (error) {
      if (!outage) throw error;
      outage.tolerate(error);
    }
    await sleep(clock, everyMs, signal);
  }
}
