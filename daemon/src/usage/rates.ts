// Computes rates from two readings of cumulative counters.
import type { ResponseMetrics } from "@creel/shared/api/http-routes";
import type { PlottedUsage } from "@creel/shared/api/usage";
import type {
  ContainerSample,
  CurrentUsage,
  RequestCounts,
  Traffic,
} from "@creel/shared/gen/cluster/v1/usage.ts";
import { TASK_LABEL } from "@creel/shared/task-template";
import { ALL_TASKS, MACHINE, PLOTTED } from "@creel/shared/usage-series";
import { countsOf, responsesSince } from "../proxy/responses.ts";
import type { ContainerCounters } from "./counters.ts";

/** Rates over a shorter interval are too noisy. */
export const MIN_SPAN_MS = 1_000;

/** `serviceId` is empty for usage that belongs to no service. */
type ServiceUsage = Partial<PlottedUsage> & { serviceId: string };

export function perSecond(amount: number, ms: number): number {
  return amount > 0 && ms > 0 ? (amount * 1000) / ms : 0;
}

/** A container's rates since the reading before, or else since its start. */
export function sampleOf(now: ContainerCounters, earlier: ContainerCounters | undefined): ContainerSample {
  const before = earlier?.startedAt === now.startedAt ? earlier : undefined;
  const ms = before ? now.readAt - before.readAt : Math.max(now.readAt - now.startedAt, MIN_SPAN_MS);
  const rate = (name: keyof Traffic) => perSecond(now.traffic[name] - (before?.traffic[name] ?? 0), ms);
  return {
    id: now.id,
    name: now.name,
    taskId: now.labels[TASK_LABEL] ?? "",
    serviceId: now.labels["com.docker.swarm.service.id"] ?? "",
    cpu: perSecond(now.cpuSeconds - (before?.cpuSeconds ?? 0), ms),
    memory: now.memory,
    memoryLimit: now.memoryLimit,
    pids: now.pids,
    total: now.traffic,
    rate: {
      networkIn: rate("networkIn"),
      networkOut: rate("networkOut"),
      diskRead: rate("diskRead"),
      diskWrite: rate("diskWrite"),
    },
    requestTotal: undefined,
    requestRate: undefined,
  };
}

/** The requests per second of a route or a task since the previous reading. */
export function requestRates(
  now: ResponseMetrics,
  earlier: ResponseMetrics | undefined,
  ms: number,
): RequestCounts {
  const { requests, errors, seconds } = countsOf(responsesSince(now, earlier));
  return {
    requests: perSecond(requests, ms),
    errors: perSecond(errors, ms),
    seconds: perSecond(seconds, ms),
  };
}

/** The values of the machine, of all tasks together, and of each service. */
export function seriesOf(
  { containers, cpu, memory }: CurrentUsage,
  requests: ServiceUsage[],
): [string, Partial<PlottedUsage>][] {
  const tasks = containers.map(
    ({ serviceId, cpu, memory, rate }): ServiceUsage => ({
      serviceId,
      CPU: cpu,
      Memory: memory,
      NetworkIn: rate?.networkIn,
      NetworkOut: rate?.networkOut,
      DiskRead: rate?.diskRead,
      DiskWrite: rate?.diskWrite,
    }),
  );
  const services = new Map<string, Partial<PlottedUsage>>();
  const total: Partial<PlottedUsage> = {};
  for (const values of [...tasks, ...requests.filter(({ Requests }) => Requests)]) {
    if (values.serviceId === "") continue;
    for (const sum of [services.getOrInsert(values.serviceId, {}), total])
      for (const name of PLOTTED) sum[name] = (sum[name] ?? 0) + (values[name] ?? 0);
  }
  return [[MACHINE, { ...total, CPU: cpu, Memory: memory }], [ALL_TASKS, total], ...services];
}
