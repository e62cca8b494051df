import { messageOf, sleep } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { LogsRequest } from "@creel/shared/gen/engine/v1/container.ts";
import { createRedactor, valuesInUse } from "@creel/shared/kinds/stack-env";
import { STACK_LABEL } from "@creel/shared/stack";
import type { FastifyReply } from "fastify";
import type { ApiContext } from "../context.ts";
import { flag } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { disconnectSignal, MULTIPLEXED_STREAM, openStream, RAW_STREAM, write } from "../http/stream.ts";
import { isBefore, versionOf } from "../http/version.ts";
import { findService, findTask } from "../map/find.ts";
import { logsRequest } from "../map/logs.ts";
import { render, taskDetails } from "../service-logs/lines.ts";
import { LogMerger } from "../service-logs/merge.ts";
import { hasLogs, TaskLogs } from "../service-logs/read.ts";

/** The interval of polling for new tasks while following. */
const POLL_INTERVAL_MS = 1000;

export function serviceLogHandlers(rest: RestTable, context: ApiContext): void {
  rest.add("GET /services/:id/logs", "read:service", async (request, reply) => {
    const options = logsRequest("", request.query);
    const view = await context.cluster.view({ linearizable: true });
    const service = findService(view, request.params.id);
    const tasks = async () => {
      const latest = await context.cluster.view();
      return latest.service(service.id) && latest.tasksOfService(service.id);
    };
    await sendLogs(context, reply, options, service.spec?.task?.container?.tty ?? false, tasks);
  });

  rest.add("GET /tasks/:id/logs", "read:task", async (request, reply) => {
    const options = logsRequest("", request.query);
    const view = await context.cluster.view({ linearizable: true });
    const task = findTask(view, request.params.id);
    const once = [task];
    const tasks = async () => (once.length > 0 ? once.splice(0) : undefined);
    const hide = flag(request.query, "hideValues")
      ? createRedactor(valuesInUse(view, task.serviceLabels[STACK_LABEL]))
      : undefined;
    await sendLogs(context, reply, options, task.spec?.container?.tty ?? false, tasks, hide);
  });
}

/**
 * Sends the lines of several tasks in the order of their times. When following, new tasks are included until `tasks`
 * returns undefined, which means that there will be no more.
 */
async function sendLogs(
  context: ApiContext,
  reply: FastifyReply,
  options: LogsRequest,
  tty: boolean,
  tasks: () => Promise<Task[] | undefined>,
  hide?: (text: string) => string,
): Promise<void> {
  const type = tty || isBefore(versionOf(reply.request.raw), "1.42") ? RAW_STREAM : MULTIPLEXED_STREAM;
  const response = openStream(reply, type);
  const signal = disconnectSignal(response);
  const merger = new LogMerger(context.clock, options.follow);
  const finding = findTasks(context, options, tasks, merger, signal).finally(() => merger.close());
  for await (const batch of merger.batches(signal)) {
    const lines = batch.map(([line, { details }]) =>
      render(
        hide ? { ...line, text: Buffer.from(hide(line.text.toString())) } : line,
        details,
        options.timestamps,
        tty,
      ),
    );
    if (!(await write(response, Buffer.concat(lines)))) break;
  }
  await finding;
  response.end();
}

/** Reads the log of each task, including tasks that are created meanwhile. */
async function findTasks(
  context: ApiContext,
  options: LogsRequest,
  tasks: () => Promise<Task[] | undefined>,
  merger: LogMerger,
  signal: AbortSignal,
): Promise<void> {
  const logs = new TaskLogs(context, options, signal);
  const started = new Set<string>();
  let { tail } = options;
  while (!signal.aborted) {
    const latest = await tasks();
    if (!latest) return;
    for (const task of latest) {
      if (started.has(task.id) || !hasLogs(task)) continue;
      started.add(task.id);
      const source = merger.add(options.details ? taskDetails(task) : "");
      logs
        .copy(task, tail, source)
        .catch((error: unknown) =>
          context.logger.error({ task: task.id, error: messageOf(error) }, "cannot send a task's logs"),
        )
        .finally(() => source.end());
    }
    if (!options.follow) return;
    // all lines of later tasks are new
    tail = -1;
    await sleep(context.clock, POLL_INTERVAL_MS, signal);
  }
}
