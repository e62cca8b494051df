import { isCreelError, sleep } from "@creel/shared";
import type { WaitResult } from "@creel/shared/gen/engine/v1/container.ts";
import type { ApiContext } from "../context.ts";

/** How long the engine may be unavailable, as during a restart, before a wait fails. */
const ENGINE_DOWNTIME_MS = 60_000;
const POLL_INTERVAL_MS = 100;
const UNKNOWN_EXIT = { exitCode: 255, error: "the exit code was lost in a restart of the engine" };

/**
 * Waits until a container meets `condition` (not-running, next-exit or removed), even if the engine restarts meanwhile.
 * Calls `onWaiting` once, as soon as no exit can be missed. Returns undefined if the engine ends the wait without a
 * result; rejects with the engine's error.
 */
export async function waitForExit(
  context: ApiContext,
  id: string,
  condition: string,
  signal: AbortSignal,
  onWaiting: () => void,
): Promise<WaitResult | undefined> {
  const { engine, clock } = context;
  let since: number | undefined;
  for (;;) {
    try {
      for await (const { kind } of engine.containers.wait({ id, condition }, { signal })) {
        if (kind?.$case === "result") return kind.value;
        if (since === undefined) onWaiting();
        since ??= clock.now();
      }
      return undefined;
    } catch (error) {
      if (since === undefined || signal.aborted || !isEngineDown(error)) throw error;
    }
    const result = await exitSince(context, id, condition, since, signal);
    if (result !== undefined) return result;
  }
}

function isEngineDown(error: unknown): boolean {
  return isCreelError(error, "engine_unavailable") || isCreelError(error, "stopped");
}

/** Waits for the engine to return, then returns the container's exit since `since`, if there was one. */
async function exitSince(
  { engine, clock }: ApiContext,
  id: string,
  condition: string,
  since: number,
  signal: AbortSignal,
): Promise<WaitResult | undefined> {
  const end = clock.now() + ENGINE_DOWNTIME_MS;
  for (;;) {
    await sleep(clock, POLL_INTERVAL_MS, signal);
    try {
      const { state } = await engine.containers.inspect({ id });
      if (condition !== "next-exit" || state === undefined || state.status === "running") return undefined;
      const finished = Number(BigInt(state.finishedNanos) / 1_000_000n);
      return finished >= since ? { exitCode: state.exitCode, error: state.error } : undefined;
    } catch (error) {
      if (isCreelError(error, "no_such_container")) return UNKNOWN_EXIT;
      if (signal.aborted || !isEngineDown(error) || clock.now() > end) throw error;
    }
  }
}
