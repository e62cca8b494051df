import { setTimeout as delay } from "node:timers/promises";
import type { VolumeOperation } from "@creel/shared/api/cluster-volumes";
import type { Command } from "commander";
import type { Context } from "../../context.ts";
import { DaemonError, Exit } from "../../error.ts";
import { StatusLines } from "../../output/status-lines.ts";

const POLL_MS = 200;
/** For a manager that restarts, or an election. */
const UNREACHABLE_TIMEOUT_MS = 60_000;
const INTERRUPTED = 130;

/** Options of commands that start operations. */
export interface FollowOptions {
  detach?: boolean;
}

/** Adds the option not to wait. */
export function followOptions(command: Command): Command {
  return command.option("-d, --detach", "print the numbers of the operations, and do not wait for them");
}

/** What an operation is about. */
export function subjectOf({ Kind, Volumes }: VolumeOperation): string {
  return Volumes.join(", ") || (Kind === "prune" ? "old backups" : "cluster state");
}

/** Shows the progress of operations until they have ended. If one fails, the exit status is 1. */
export function follow(
  context: Context,
  operations: VolumeOperation[],
  o: FollowOptions = {},
): Promise<void> {
  if (o.detach) return Promise.resolve(context.print(operations.map(({ ID }) => ID).join("\n")));
  return interruptible(context, "the cluster goes on: see creel operation ls", async (signal) => {
    let failed = false;
    for (const { ID } of operations) {
      const lines = new StatusLines(false);
      const operation = await poll(signal, async () => {
        const now = await context.client.call("GET /creel/operations/:id", { params: { id: ID } });
        if (now.EndedAt) return now;
        if (process.stdout.isTTY) lines.show(`${subjectOf(now)}: ${now.Message}`, []);
        return undefined;
      });
      const { State } = operation;
      const subject = subjectOf(operation);
      const stood =
        operation.StoppedMs > 0
          ? `; its tasks stood still for ${(operation.StoppedMs / 1000).toFixed(1)} s`
          : "";
      lines.clear();
      if (State === "succeeded") context.print(`${subject}: ${operation.Message}${stood}`);
      else context.warn(`${subject}: ${operation.Kind} failed: ${operation.Message}`);
      failed ||= State !== "succeeded";
    }
    if (failed) throw new Exit(1);
  });
}

/** Asks until there is an answer; also through a time in which the manager is away. */
export async function poll<T>(signal: AbortSignal, ask: () => Promise<T | undefined>): Promise<T> {
  for (let answeredAt = Date.now(); ; await delay(POLL_MS, undefined, { signal })) {
    try {
      const answer = await ask();
      if (answer !== undefined) return answer;
      answeredAt = Date.now();
    } catch (error) {
      const isRefusal = error instanceof DaemonError && error.status >= 400 && error.status < 500;
      if (isRefusal || Date.now() - answeredAt > UNREACHABLE_TIMEOUT_MS) throw error;
    }
  }
}

/** Runs `wait`. An interrupt ends the waiting, and `afterwards` says what it does not end. */
export async function interruptible(
  context: Context,
  afterwards: string,
  wait: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const interrupt = new AbortController();
  const stop = () => interrupt.abort();
  process.once("SIGINT", stop);
  try {
    await wait(interrupt.signal);
  } catch (error) {
    if (!interrupt.signal.aborted) throw error;
    context.warn(`Waiting was interrupted; ${afterwards}.`);
    throw new Exit(INTERRUPTED);
  } finally {
    process.off("SIGINT", stop);
  }
}
