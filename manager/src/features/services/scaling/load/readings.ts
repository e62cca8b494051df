// Aggregates the nodes' samples into one load reading per service.

import { type Millis, maxOf } from "@creel/shared";
import type { ProcessorTime, TaskLoad, TaskQuestion } from "@creel/shared/gen/cluster/v1/load.ts";
import type { Load, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { cpuLimitOn } from "@creel/shared/limits";
import { hostnameOf } from "@creel/shared/node-name";
import type { Metric, ScalingRule } from "@creel/shared/policy";
import { nodeName, taskName } from "../../../../diagnostics/causes/format.ts";
import type { ActivityReading } from "../../../../diagnostics/proxies/activity.ts";
import { isLive, occupiesNode, type StoreView, type TaskRecord } from "../../../../state/store/mod.ts";
import type { AutoscaledService } from "../replicas.ts";
import { type Reading, STALE_MS } from "./decide.ts";

/** Startup CPU usage is not load. During warm-up, a task's usage is capped at the average of the older tasks. */
const WARM_UP_MS = 15_000;
/** A task is saturated at this fraction of its available CPU. */
const SATURATED = 0.9;
/** The number of tasks to query for a metric that all tasks report alike. */
const METRIC_SAMPLE_SIZE = 3;

/** A service that is measured, with its tasks that get traffic, oldest first. */
export interface MeasuredService extends AutoscaledService {
  tasks: TaskRecord[];
}

/** The samples of all nodes from one round. */
export interface LoadSamples {
  at: Millis;
  /** By task id. Tasks on unresponsive nodes are missing. */
  tasks: ReadonlyMap<string, TaskLoad>;
  activity: ActivityReading | undefined;
}

/** A reading. `failure` explains why it is incomplete, unless the cause is transient. */
export interface ReadingResult {
  reading: Reading;
  failure: string | undefined;
}

/** The possibly incomplete result for one kind of load. */
interface PartialReading {
  load?: Load | undefined;
  isComplete: boolean;
  failure?: string | undefined;
  saturated?: number;
}

/** The measurements to request for a service's tasks. */
export function measurementRequests({
  rule,
  tasks,
}: MeasuredService): { nodeId: string; request: TaskQuestion }[] {
  const cpu = rule.cpu !== undefined;
  const reporters = new Set(rule.metric && reportersOf(rule.metric, tasks));
  return tasks.flatMap((task) => {
    const metric = reporters.has(task) ? rule.metric : undefined;
    return cpu || metric ? [{ nodeId: task.nodeId, request: { taskId: task.id, cpu, metric } }] : [];
  });
}

/** Computes the service's reading. CPU usage is relative to `before`, the previous round's samples. */
export function computeReading(
  view: StoreView,
  measured: MeasuredService,
  now: LoadSamples,
  before: LoadSamples | undefined,
): ReadingResult {
  const { rule, service, tasks } = measured;
  const parts = [
    ...(rule.requests === undefined ? [] : [requestsOf(service.id, rule.requests, now)]),
    ...(rule.cpu === undefined ? [] : [cpuLoadOf(view, measured, now, before)]),
    ...(rule.metric === undefined ? [] : [metricOf(view, rule.metric, tasks, now)]),
  ];
  return {
    reading: {
      at: now.at,
      loads: parts.flatMap(({ load }) => load ?? []),
      isComplete: parts.every(({ isComplete }) => isComplete),
      saturated: parts.find(({ saturated }) => saturated)?.saturated ?? 0,
    },
    failure: parts.find(({ failure }) => failure)?.failure,
  };
}

/** The cores that a replica is meant to use: a share of its limit, or else of its reservation, or else of one core. */
export function targetCores(view: StoreView, service: Service, { cpu = 0 }: ScalingRule): number {
  return (cpu * (meanCpuLimit(view, service) || service.spec.task.reservations?.nanoCpus || 1e9)) / 1e9;
}

/** In billionths; 0: none. Nodes with fewer CPUs lower the limit of their replicas. */
function meanCpuLimit(view: StoreView, { id, spec: { task } }: Service): number {
  if (!task.limits?.nanoCpus) return 0;
  const limits = view
    .recordsOfService(id)
    .filter((each) => isLive(each) && occupiesNode(each))
    .map(({ nodeId }) => cpuLimitOn(task, view.node(nodeId)?.description));
  return limits.length > 0 ? sum(limits) / limits.length : task.limits.nanoCpus;
}

function requestsOf(serviceId: string, target: number, { activity }: LoadSamples): PartialReading {
  const counted = activity?.services.get(serviceId);
  const load: Load | undefined = counted && { kind: "requests", total: counted.inFlight, target };
  if (counted?.isComplete) return { load, isComplete: true };
  const unresponsive = activity?.silentNodes.map(hostnameOf).join(", ");
  const failure = unresponsive
    ? `the requests on ${unresponsive} cannot be counted`
    : "not all proxies know its route";
  return { load, isComplete: false, failure };
}

function cpuLoadOf(
  view: StoreView,
  { service, rule, tasks }: MeasuredService,
  now: LoadSamples,
  before?: LoadSamples,
): PartialReading {
  const unresponsive = tasks.find(({ id }) => !now.tasks.get(id)?.cpu);
  const failure =
    unresponsive &&
    `${nodeName(view, unresponsive.nodeId)} does not report the CPU usage of ${taskName(view, unresponsive)}`;
  const used = tasks.flatMap(({ id, runningSince }) => {
    const cores = coresBetween(before?.tasks.get(id)?.cpu, now.tasks.get(id)?.cpu);
    return cores === undefined ? [] : [{ cores, isWarm: now.at - runningSince >= WARM_UP_MS }];
  });
  const warm = used.filter(({ isWarm }) => isWarm);
  if (warm.length === 0) return { isComplete: false, failure };
  const usual = sum(warm.map(({ cores }) => cores)) / warm.length;
  const total = sum(used.map(({ cores, isWarm }) => (isWarm ? cores : Math.min(cores, usual))));
  const target = targetCores(view, service, rule);
  const isComplete = used.length === tasks.length;
  // without a limit, most programs cannot use more than one core
  const limit = meanCpuLimit(view, service) / 1e9;
  const mean = total / tasks.length;
  const isAtCeiling = limit > 0 ? mean >= SATURATED * limit : Math.abs(mean - 1) <= 1 - SATURATED;
  const saturated = isComplete && isAtCeiling && mean > target ? tasks.length : 0;
  return { load: { kind: "cpu", total, target }, isComplete, failure, saturated };
}

function coresBetween(before: ProcessorTime | undefined, now: ProcessorTime | undefined): number | undefined {
  if (!before || !now) return undefined;
  const [seconds, ms] = [now.seconds - before.seconds, now.readAt - before.readAt];
  return seconds >= 0 && ms > 0 && ms <= 2 * STALE_MS ? (seconds * 1000) / ms : undefined;
}

function metricOf(
  view: StoreView,
  metric: Metric,
  tasks: TaskRecord[],
  samples: LoadSamples,
): PartialReading {
  const reporters = reportersOf(metric, tasks);
  const values = reporters.flatMap(({ id }) => samples.tasks.get(id)?.metric ?? []);
  const total = metric.combine === "sum" ? sum(values) : maxOf(values, 0);
  const load: Load | undefined =
    values.length > 0 ? { kind: "metric", total, target: metric.target } : undefined;
  const unresponsive = reporters.find(({ id }) => samples.tasks.get(id)?.metric === undefined);
  if (!unresponsive || (load && metric.combine === "max")) return { load, isComplete: true };
  const why =
    samples.tasks.get(unresponsive.id)?.obstacle ||
    `is on ${nodeName(view, unresponsive.nodeId)}, which is not responding`;
  return { load, isComplete: false, failure: `${taskName(view, unresponsive)} ${why}` };
}

function reportersOf({ combine }: Metric, tasks: TaskRecord[]): TaskRecord[] {
  return combine === "sum" ? tasks : tasks.slice(0, METRIC_SAMPLE_SIZE);
}

const sum = (values: number[]): number => values.reduce((a, b) => a + b, 0);
