import { isCreelError, messageOf, sleep } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { LogsRequest } from "@creel/shared/gen/engine/v1/container.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { ApiContext } from "../context.ts";
import { after, type LogLine, LogLineReader, timeAt } from "./lines.ts";
import type { LogSource } from "./merge.ts";

/** The delay before resuming a followed log after an interruption, in milliseconds. */
const RETRY = 1000;

type Context = Pick<ApiContext, "clock" | "cluster" | "logger">;

/** Whether the task has, or had, a container. */
export function hasLogs(task: Task): boolean {
  const state = task.status?.state ?? TaskState.TASK_STATE_NEW;
  return task.nodeId !== "" && state >= TaskState.TASK_STATE_STARTING && state <= TaskState.TASK_STATE_FAILED;
}

/** Reads logs of tasks, and reports each node that cannot be reached once. */
export class TaskLogs {
  readonly #context: Context;
  readonly #options: LogsRequest;
  readonly #signal: AbortSignal;
  readonly #missing = new Set<string>();

  constructor(context: Context, options: LogsRequest, signal: AbortSignal) {
    this.#context = context;
    this.#options = options;
    this.#signal = signal;
  }

  /** Copies the last `tail` lines of a task's log to `source`. When following, reads until the task has ended. */
  async copy(task: Task, tail: number, source: LogSource): Promise<void> {
    const options = { ...this.#options, tail, timestamps: true, details: false, frames: true };
    while (!this.#signal.aborted) {
      const last = await this.#readOnce(task, options, source);
      if (last !== undefined) Object.assign(options, { sinceNanos: after(last), tail: -1 });
      if (!options.follow || (await this.#ended(task))) return;
      source.away();
      await sleep(this.#context.clock, RETRY, this.#signal);
    }
  }

  /** Returns the time of the last line. */
  async #readOnce(task: Task, options: LogsRequest, source: LogSource): Promise<string | undefined> {
    const { clock, cluster, logger } = this.#context;
    const reader = new LogLineReader();
    let last: string | undefined;
    const push = async (lines: LogLine[]) => {
      last = lines.at(-1)?.time ?? last;
      await source.push(lines, clock.now());
    };
    try {
      for await (const { data, raw } of (await cluster.requireManager()).taskLogs(
        { taskId: task.id, options },
        this.#signal,
      )) {
        await push([...reader.push(data, raw)]);
        this.#missing.delete(task.nodeId);
      }
    } catch (error) {
      if (this.#signal.aborted || isCreelError(error, "no_such_task")) return last;
      logger.warn({ task: task.id, node: task.nodeId, error: messageOf(error) }, "cannot read a task's logs");
      if (!this.#missing.has(task.nodeId)) {
        this.#missing.add(task.nodeId);
        const text = await this.#notice(task, error);
        await source.push([{ time: timeAt(clock.now()), stream: 2, text: Buffer.from(text) }], clock.now());
      }
    }
    await push([...reader.rest()]);
    return last;
  }

  /** Whether the task will write no more. */
  async #ended(task: Task): Promise<boolean> {
    const latest = (await this.#context.cluster.view()).task(task.id);
    return (latest?.status?.state ?? TaskState.TASK_STATE_REMOVE) > TaskState.TASK_STATE_RUNNING;
  }

  async #notice({ nodeId }: Task, error: unknown): Promise<string> {
    const view = await this.#context.cluster.view();
    const name = hostnameOf(view.node(nodeId) ?? { id: nodeId });
    return `[creel: log lines of tasks on node ${name} are missing here: ${messageOf(error)}]\n`;
  }
}
