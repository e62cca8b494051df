import { Backoff, messageOf, sleep } from "@creel/shared";
import { Hook } from "@creel/shared/gen/cluster/v1/task_options.ts";
import { CHECK_FAILURES } from "@creel/shared/members";
import { ownPause } from "../engine/own-pauses.ts";
import type { RunnerEnvironment } from "./environment.ts";

const PAUSE_MS = 500;
const TIMEOUT_MS = 5_000;
/** A check that hangs cannot be ended. The next one waits for it, longer each time, so that they do not pile up. */
const HANG_MS = { first: 2 * TIMEOUT_MS, most: 3_600_000 };

/** Runs a member's check again and again until `ended` aborts, and tells each exit status. Never rejects. */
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
  tell: (exit: number) => void,
): Promise<void> {
  const stopped = AbortSignal.any([signal, ended]);
  const hook = Hook.fromPartial({ command });
  const hangs = new Backoff(HANG_MS.first, HANG_MS.most);
  const tellUnlessStopped = (exit: number) => stopped.aborted || tell(exit);

  async function run(): Promise<number> {
    const givenUp = new AbortController();
    const timers = [
      clock.after(TIMEOUT_MS, () => {
        tellUnlessStopped(CHECK_FAILURES.timeout);
        timers.push(clock.after(hangs.next(), () => givenUp.abort()));
      }),
    ];
    try {
      const { exitCode } = await engine.exec(containerId, hook, givenUp.signal);
      hangs.reset();
      return exitCode;
    } catch (error) {
      if (givenUp.signal.aborted) return CHECK_FAILURES.timeout;
      throw error;
    } finally {
      for (const timer of timers) timer.cancel();
    }
  }

  const isPaused = async (): Promise<boolean> =>
    (await calls.insist("inspect", containerId, () => engine.inspectContainer(containerId)))?.state.status ===
    "paused";

  while (!stopped.aborted) {
    // or the wait would count as a timeout
    if (ownPause() && (await isPaused())) await ownPause();
    // the last result stands while the engine restarts, and while a backup pauses the container
    const exit = await calls.retry(run).catch(async (error: unknown) => {
      if (await isPaused()) return undefined;
      logger.debug({ container: containerId, error: messageOf(error) }, "could not run a member's check");
      return CHECK_FAILURES.notStarted;
    });
    if (exit !== undefined) tellUnlessStopped(exit);
    await sleep(clock, PAUSE_MS, stopped);
  }
}
