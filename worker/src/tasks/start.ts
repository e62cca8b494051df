import { invalid, isCreelError } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StartedContainer, StartOptions } from "../dependencies.ts";
import type { RunnerEnvironment } from "./environment.ts";
import type { Preparation } from "./preparation.ts";
import { awaitsListener } from "./readiness.ts";
import { hasEnded } from "./volumes.ts";

export const NO_LEASE = "its node has no failover lease from the leader";
/** The engine watches this long for a new task's first port. Slower servers are polled by the worker. */
const LISTEN_TIMEOUT_MS = 100;

export function startOptions(task: Task): StartOptions {
  const hasHooks = Boolean(task.spec.container.runOptions?.postStart.length);
  return {
    listenTimeoutMs: awaitsListener(task) && !hasHooks ? LISTEN_TIMEOUT_MS : 0,
    syncStart: runsOnce(task),
  };
}

/** Whether the task's command must never be repeated. */
export function runsOnce({ jobIteration, spec }: Task): boolean {
  return jobIteration > 0 || spec.restart?.condition === "none";
}

/** Whether the worker has nothing to check, write or wait for between the creation of the task's container and its start. */
export function startsWithCreation({ spec: { container }, reuseContainer }: Task): boolean {
  const { mounts, sent, runOptions } = container;
  return mounts.length === 0 && !sent && !runOptions?.startedByClient && !reuseContainer;
}

/** Runs the container's process at most once. Undefined if an attempt whose answer was lost has started it. */
export async function startOnce(
  { engine, calls, admit }: RunnerEnvironment,
  task: Task,
  id: string,
  preparation: Pick<Preparation, "hasAskedToStart" | "started">,
): Promise<StartedContainer | undefined> {
  let { started: underWay, hasAskedToStart: mayHaveRun } = preparation;
  const attempt = async (): Promise<StartedContainer | undefined> => {
    const first = underWay;
    underWay = undefined;
    if (first) return await first();
    if (mayHaveRun && hasEnded(await engine.inspectContainer(id))) return undefined;
    // An engine that has restarted has forgotten the lease.
    if (mayHaveRun && admit && task.spec.container.mounts.length > 0 && !(await admit(id)))
      throw invalid(NO_LEASE);
    mayHaveRun = true;
    return await engine.startContainer(id, startOptions(task));
  };
  try {
    return await calls.retry(attempt);
  } catch (error) {
    if (isCreelError(error, "not_modified")) return undefined;
    throw error;
  }
}
