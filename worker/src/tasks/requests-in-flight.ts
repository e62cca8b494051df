// Some servers, such as php-fpm, abandon their requests at the stop signal. The kernel's TCP statistics show whether there are any.
import { elapsed, type Millis, sleep } from "@creel/shared";
import type { Task, TaskListeners } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClientActivity } from "../dependencies.ts";
import type { RunnerEnvironment } from "./environment.ts";
import { Transfers } from "./transfers.ts";

/** The least time between the removal of a server from all load balancers and its stop signal. */
const DRAIN_MS = 500;
const POLL_MS = 100;
/** A connection is idle after this long without data, unless its client awaits a response. */
const IDLE_MS = 1_000;
/** How long clients may keep sending new requests. A busy connection pool never stops by itself. */
const NEW_REQUESTS_MS = 3_000;
/** Maximum wait for a response. A client that has waited longer is assumed to be long-polling. */
const MAX_RESPONSE_WAIT_MS = 10_000;

function isBusy({ quietMillis = IDLE_MS, unansweredMillis }: ClientActivity, waited: Millis): boolean {
  if (waited >= MAX_RESPONSE_WAIT_MS) return false;
  if (quietMillis < IDLE_MS && waited < NEW_REQUESTS_MS) return true;
  return unansweredMillis.some((age) => age < MAX_RESPONSE_WAIT_MS && waited - age < NEW_REQUESTS_MS);
}

/** Waits for the connections that were on their way when the task left the load balancers, unless there can be none. */
export async function awaitLateConnections(
  { engine, clock }: RunnerEnvironment,
  containerId: string,
  task: Task,
  listeners: TaskListeners | undefined,
): Promise<void> {
  if (task.stoppedBy?.wasOutOfRotation) return;
  if (listeners?.open.length === 0 && task.ports.length === 0 && !mayForward(task)) {
    // after an error, it counts as a server
    const activity = await engine.clientActivity?.(containerId).catch(() => undefined);
    if (activity?.acceptsNothing) return;
  }
  await sleep(clock, DRAIN_MS);
}

/** A NAT gateway receives connections without a socket. */
function mayForward({ spec: { container } }: Task): boolean {
  return container.privileged || container.capAdd.some((name) => /^(CAP_)?(NET_ADMIN|ALL)$/i.test(name));
}

/**
 * Resolves when a draining container has finished its requests in flight, or after `limit`. Long transfers count only while another
 * replica serves, since they would otherwise prolong an outage.
 */
export async function awaitRequests(
  { engine, clock }: RunnerEnvironment,
  containerId: string,
  { isRedundant }: Task,
  limit: Millis,
): Promise<void> {
  const transfers = isRedundant ? new Transfers() : undefined;
  const start = elapsed(clock);
  // each poll counts in full, even if its timer fires early
  for (let waited = 0; waited < limit; waited = Math.max(waited + POLL_MS, elapsed(clock) - start)) {
    // an error must not keep the task from stopping
    const activity = await engine.clientActivity?.(containerId).catch(() => undefined);
    if (!activity) return;
    const isTransferring = transfers?.observe(activity.connections ?? [], waited);
    if (!isTransferring && !isBusy(activity, waited)) return;
    await sleep(clock, POLL_MS);
  }
}
