import { existsSync } from "node:fs";
import { type Clock, type Logger, messageOf, sleep } from "@creel/shared";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { REHEARSAL_BRIDGE } from "@creel/shared/owners";
import { type EngineClient, GATEWAY_BRIDGE, TASK_LABEL } from "@creel/worker";

const RETRY_MS = 500;
const TIMEOUT_MS = 10_000;

/** How the proxy reaches a task on its own node. */
export interface LocalTask {
  id: string;
  /** The task's address on the node's bridge for outbound traffic. Empty if it has none. */
  address: string;
  hasHostNetwork: boolean;
  /** May be absent in entries that were adopted from a running proxy. */
  containerId?: string;
  pid: number;
  /** Whether the task has a health check and passes it. */
  isHealthy?: boolean;
  /** The TCP ports that its image exposes. */
  exposed: number[];
  /** The exposed port if there is exactly one; otherwise 0. */
  port: number;
}

/** Looks up a task's container, retrying engine errors while `isWanted`. Undefined if the container is not running. */
export async function findTask(
  id: string,
  isWanted: () => boolean,
  { engine, clock, logger }: { engine: EngineClient; clock: Clock; logger: Logger },
): Promise<LocalTask | undefined> {
  for (; isWanted(); await sleep(clock, RETRY_MS)) {
    try {
      const limit = { timeoutMs: TIMEOUT_MS };
      const [found] = (await engine.containers.list({ all: false, labels: { [TASK_LABEL]: id } }, limit))
        .containers;
      return found && toLocalTask(id, await engine.containers.inspect({ id: found.id }, limit));
    } catch (error) {
      logger.debug({ task: id, error: messageOf(error) }, "could not find a task for the proxy; retrying");
    }
  }
  return undefined;
}

/** Filters task ids to those with a running container. Empty if the engine does not respond. */
export async function filterRunningTasks(ids: string[], engine: EngineClient): Promise<string[]> {
  // the leader retries, and the engine's supervisor logs the cause
  const listed = await engine.containers
    .list({ all: false, labels: { [TASK_LABEL]: "" } }, { timeoutMs: TIMEOUT_MS })
    .catch(() => undefined);
  // after a hang, the engine may respond before it has processed all exits
  const alive = listed?.containers.filter(({ state }) => existsSync(`/proc/${state?.pid}`));
  const running = new Set(alive?.map(({ spec }) => spec?.labels[TASK_LABEL]));
  return ids.filter((id) => running.has(id));
}

function toLocalTask(
  id: string,
  { id: containerId, spec, state, endpoints, mergedExposedPorts }: Container,
): LocalTask | undefined {
  if (!state?.pid) return undefined;
  const bridged = endpoints.find(({ networkName }) =>
    [GATEWAY_BRIDGE, REHEARSAL_BRIDGE, "bridge"].includes(networkName),
  );
  const hasHostNetwork = spec?.networkMode === "host";
  const address = hasHostNetwork ? "127.0.0.1" : (bridged?.address ?? "");
  const exposed = mergedExposedPorts
    .filter((port) => /^\d+(\/tcp)?$/.test(port))
    .map((port) => Number.parseInt(port, 10));
  return {
    id,
    address,
    hasHostNetwork,
    containerId,
    pid: state.pid,
    isHealthy: state.health === "healthy",
    exposed,
    port: exposed.length === 1 ? exposed[0]! : 0,
  };
}

export function refusalText(taskId: string, port: string): string {
  return `task ${taskId} accepts no connections on port ${port}: it must listen there, on all addresses`;
}

/** Explains why a route with this port cannot reach the task; empty if it can. */
export function unroutableReason({ id, address, exposed, port }: LocalTask, routePort: number): string {
  if (address === "") return `task ${id} has no network that its node can reach`;
  if (routePort !== 0 || port !== 0) return "";
  return `the image exposes ${exposed.length === 0 ? "no port" : `the ports ${exposed.join(", ")}`}: name one in the label creel.http.port`;
}
