// A compose file's `post_start` and `pre_stop`.
import { stripVTControlCharacters } from "node:util";
import { type Clock, messageOf } from "@creel/shared";
import type { Hook } from "@creel/shared/gen/cluster/v1/task_options.ts";
import type { Engine } from "../dependencies.ts";
import type { EngineCalls } from "./engine-calls.ts";

/** Total time allowed for a task's `post_start` hooks. */
export const POST_START_TIMEOUT_MS = 1_800_000;
/** The managers receive at most this many characters of a hook's output. */
const MAX_OUTPUT = 200;

export interface HookFailure {
  reason: string;
  /** The reason, with the last line of the output. That may quote a secret's file, so a node does not log it. */
  text: string;
}

/**
 * Runs hooks in a container, one after another, until one fails or `ms` have passed. Returns the failure, if any. A
 * hook runs again if the engine restarts meanwhile.
 */
export async function runHooks(
  { engine, calls, clock }: { engine: Engine; calls: EngineCalls; clock: Clock },
  containerId: string,
  hooks: Hook[],
  ms: number,
): Promise<HookFailure | undefined> {
  const abort = new AbortController();
  const timer = clock.after(ms, () => abort.abort());
  try {
    for (const hook of hooks) {
      const { exitCode, output } = await calls.retry(() => engine.exec(containerId, hook, abort.signal));
      const lastLine = stripVTControlCharacters(output).trim().split("\n").at(-1)!.slice(0, MAX_OUTPUT);
      const reason = `exited with code ${exitCode}`;
      if (exitCode !== 0) return { reason, text: lastLine ? `${reason}: ${lastLine}` : reason };
    }
    return undefined;
  } catch (error) {
    const reason = abort.signal.aborted ? `timed out after ${ms / 1000} s` : `failed: ${messageOf(error)}`;
    return { reason, text: reason };
  } finally {
    timer.cancel();
  }
}
