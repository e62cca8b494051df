import { type Clock, type Logger, messageOf, Semaphore, unary } from "@creel/shared";
import {
  type LoadRecord,
  type MeasureReply,
  type MetricSource,
  type NodeLoadServer,
  NodeLoadService,
  type ProcessorTime,
  type TaskLoad,
  type TaskQuestion,
} from "@creel/shared/gen/cluster/v1/load.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { NodeServer } from "@creel/shared/tls";
import { LOAD_COLUMNS } from "@creel/shared/usage-series";
import type { EngineClient } from "@creel/worker";
import { findTask } from "../proxy/local-tasks.ts";
import { cpuTimeOf, MAX_CONCURRENT } from "./counters.ts";
import { type CustomMetricResult, fetchCustomMetric } from "./custom-metric.ts";
import { UsageHistory } from "./history.ts";

const ENGINE_TIMEOUT_MS = 2_000;

interface TaskLoadDependencies {
  engine: EngineClient;
  containerOf(taskId: string): string | undefined;
  dataRoot: string;
  clock: Clock;
  logger: Logger;
}

/** Serves the autoscaler's RPCs: measures the requested tasks, and stores the load history while this node is the leader. */
export function serveTaskLoads(server: NodeServer, dependencies: TaskLoadDependencies): void {
  const { dataRoot, clock, logger } = dependencies;
  const options = { dataRoot, name: "load", columns: LOAD_COLUMNS, absent: Number.NaN, logger };
  const history = new UsageHistory(options, clock.now());
  const record = ({ span, services }: LoadRecord): void => {
    const now = clock.now();
    history.add(
      now - span,
      now,
      Object.entries(services).map(([id, { values }]) => [id, values]),
    );
  };
  const service: NodeLoadServer = {
    measure: unary(({ tasks }) => measure(tasks, dependencies)),
    record: unary(async (request) => {
      record(request);
      return {};
    }),
    history: unary((request) => history.read(request, clock.now())),
  };
  const managers = [NodeRole.NODE_ROLE_MANAGER];
  server.add(NodeLoadService, service, { measure: managers, record: managers, history: managers });
}

async function measure(queries: TaskQuestion[], dependencies: TaskLoadDependencies): Promise<MeasureReply> {
  const semaphore = new Semaphore(MAX_CONCURRENT);
  const measureTask = async (query: TaskQuestion): Promise<[string, TaskLoad]> => {
    const { taskId } = query;
    const [cpu, reported] = await Promise.all([
      query.cpu ? semaphore.run(() => readCpuTime(taskId, dependencies)) : undefined,
      query.metric && readCustomMetric(taskId, query.metric, semaphore, dependencies),
    ]);
    return [taskId, { cpu, obstacle: "", ...reported }];
  };
  return { tasks: Object.fromEntries(await Promise.all(queries.map(measureTask))) };
}

async function readCpuTime(
  taskId: string,
  { engine, containerOf, logger }: TaskLoadDependencies,
): Promise<ProcessorTime | undefined> {
  const id = containerOf(taskId);
  if (id === undefined) return undefined;
  try {
    const stats = await engine.containers.stats({ id }, { timeoutMs: ENGINE_TIMEOUT_MS });
    return stats.running ? cpuTimeOf(stats) : undefined;
  } catch (error) {
    logger.debug({ task: taskId, error: messageOf(error) }, "cannot measure a task's processor time");
    return undefined;
  }
}

async function readCustomMetric(
  taskId: string,
  source: MetricSource,
  semaphore: Semaphore,
  dependencies: TaskLoadDependencies,
): Promise<CustomMetricResult> {
  let attempts = 0;
  const task = await semaphore.run(() => findTask(taskId, () => attempts++ < 1, dependencies));
  if (!task) return { obstacle: "was not found on its node" };
  if (task.address === "") return { obstacle: "has no network that its node can reach" };
  return await fetchCustomMetric(task.address, source);
}
