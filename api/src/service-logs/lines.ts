import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { frame } from "../http/stdcopy.ts";
import { type LogEntry, nanosOf } from "./entries.ts";

/** One line of a task's output. */
export interface LogLine extends LogEntry {
  /** The task that wrote it, if its source has the lines of several tasks. */
  task?: { taskId: string; details: string };
  /** Whether it is one of the tail lines, whose count its node has announced. */
  isCounted?: boolean;
}

/**
 * Formats a line as clients receive it: with its timestamp and `details` if requested, and framed unless
 * there is a terminal.
 */
export function render(line: LogLine, details: string, timestamps: boolean, tty: boolean): Buffer {
  const head = `${timestamps ? `${line.time} ` : ""}${details === "" ? "" : `${details} `}`;
  const text = head === "" ? line.text : Buffer.concat([Buffer.from(head), line.text]);
  return tty ? text : frame(line.stream, text);
}

/** The details by which clients identify the task of a line; with its `name` they need not look it up. */
export function taskDetails(task: Pick<Task, "id" | "nodeId" | "serviceId">, name?: string): string {
  return [
    `com.docker.swarm.node.id=${encodeURIComponent(task.nodeId)}`,
    `com.docker.swarm.service.id=${encodeURIComponent(task.serviceId)}`,
    `com.docker.swarm.task.id=${encodeURIComponent(task.id)}`,
    ...(name === undefined ? [] : [`com.docker.swarm.task.name=${encodeURIComponent(name)}`]),
  ].join(",");
}

/** The time of a line, from milliseconds since the epoch. */
export function timeAt(millis: number): string {
  return new Date(millis).toISOString().replace("Z", "000000Z");
}

/** The nanosecond after a line's time. */
export function after(time: string): string {
  return String(nanosOf(time) + 1n);
}
