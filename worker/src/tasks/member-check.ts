// Runs the check command that decides whether a member, such as a database's primary, receives its service's traffic.

import { Backoff, isCreelError, sleep } from "@creel/shared";
import { Hook } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { CHECK_FAILURES } from "@creel/shared/members";
import { currentInternalPause } from "../engine/internal-pauses.ts";
import type { RunnerEnvironment } from "./environment.ts";

const INTERVAL_MS = 500;
const TIMEOUT_MS = 5_000;
/** A hung check cannot be killed. The next one is delayed with backoff, so that they do not pile up. */
const HANG_MS = { first: 2 * TIMEOUT_MS, longest: 3_600_000 };

/** Runs the check in a loop until `ended` aborts, and reports each exit code. Never rejects. */
export async function watchMember(
  {
    engine,
    calls,
    clock,
    logger,
    signal,
  }: Pick<RunnerEnvironment, "engine" | "calls" | "clock" | "logger" | "signal">,
  containerId: string,
  command: string[],
  ended: AbortSignal,
  onResult: (exit: number) => void,
): Promise<void> {
  const stopped = AbortSignal.any([signal, ended]);
  const hook = Hook.fromPartial({ command });
  const hangs = new Backoff(HANG_MS.first, HANG_MS.longest);
  const reportUnlessStopped = (exit: number) => stopped.aborted || onResult(exit);

  async function run(): Promise<number> {
    const abandoned = new AbortController();
    const timers = [
      clock.after(TIMEOUT_MS, () => {
        reportUnlessStopped(CHECK_FAILURES.timeout);
        timers.push(clock.after(hangs.next(), () => abandoned.abort()));
      }),
    ];
    try {
      const { exitCode } = await engine.exec(containerId, hook, abandoned.signal);
      hangs.reset();
      return exitCode;
    } catch (error) {
      if (abandoned.signal.aborted) return CHECK_FAILURES.timeout;
      throw error;
    } finally {
      for (const timer of timers) timer.cancel();
    }
  }

  const isPaused = async (): Promise<boolean> => {
    const container = await calls.retryForever("inspect", containerId, () =>
      engine.inspectContainer(containerId),
    );
    return container?.state.status === "paused";
  };

  while (!stopped.aborted) {
    // wait out an internal pause first, or it would count as a timeout
    if (currentInternalPause() && (await isPaused())) await currentInternalPause();
    // the last result stands while the engine restarts, and while a backup pauses the container
    const exit = await calls.retry(run).catch(async (error: unknown) => {
      if (await isPaused()) return undefined;
      // the message may quote the command
      const code = isCreelError(error) ? error.code : "internal";
      logger.debug({ container: containerId, code }, "could not run a member's check");
      return CHECK_FAILURES.notStarted;
    });
    if (exit !== undefined) reportUnlessStopped(exit);
    await sleep(clock, INTERVAL_MS, stopped);
  }
}
