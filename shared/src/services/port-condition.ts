// The one answer to "does this task serve this port?". Nodes watch the TCP listeners of their tasks, and report each change.
// docs/contributors/models.md has the table of conditions.
import type { TaskListeners } from "../gen/creel/cluster/v1/objects.ts";

const MAX_LISTED = 4;

/** `unknown`: not observed. `loopback`: open only on localhost or IPv6. `stopped`: was open. `closed`: never was. */
export type PortCondition = "serving" | "unknown" | "loopback" | "stopped" | "closed";

/** The listener state of a task. */
export interface ObservedTask {
  readonly listeners?: TaskListeners | undefined;
}

/** Port 0 means the image's only exposed port. A stopped task keeps its last condition. */
export function portCondition(task: ObservedTask, port: number): PortCondition {
  const { listeners } = task;
  if (!listeners) return "unknown";
  const number = port || defaultPort(task);
  if (listeners.open.includes(number)) return "serving";
  if (listeners.loopback.includes(number)) return "loopback";
  return listeners.stopped.includes(number) ? "stopped" : "closed";
}

/** Describes an unserved port, and where the program listens instead, as a phrase that follows the task's name. */
export function conditionText({ task, port }: { task: ObservedTask; port: number }): string {
  const { open = [], loopback = [], exposed = [] } = task.listeners ?? {};
  const number = port || defaultPort(task);
  const list = (ports: number[]): string => ports.slice(0, MAX_LISTED).join(", ");
  if (number === 0)
    return `has an image that exposes ${exposed.length === 0 ? "no port" : `the ports ${list(exposed)}`}: name one in the label creel.http.port`;
  const condition = portCondition(task, port);
  if (condition === "stopped") return `has stopped listening on port ${number}`;
  if (condition === "loopback")
    return `listens on port ${number} only at localhost (127.0.0.1) or on IPv6: it must listen on all addresses (0.0.0.0)`;
  if (open.length > 0) return `listens on port ${list(open)}, but not on port ${number}`;
  if (loopback.length > 0) return `listens on port ${list(loopback)} at localhost, but not on port ${number}`;
  return `does not listen on port ${number} or any other TCP port`;
}

/** The only port that the image exposes, or 0. */
export function defaultPort({ listeners }: ObservedTask): number {
  return listeners?.exposed.length === 1 ? (listeners.exposed[0] ?? 0) : 0;
}
