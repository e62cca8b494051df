import { type Millis, minOf } from "@creel/shared";
import { binarySize } from "@creel/shared/amounts";
import type { Risk } from "@creel/shared/api/status";
import type { OomKill, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isRaised } from "@creel/shared/limits";
import { hostnameOf } from "@creel/shared/node-name";
import { oomReason } from "@creel/shared/oom-reason";
import { isSameTask, MANAGED_PARTS } from "@creel/shared/spec-differences";
import { isLive, isReady, isRebooting, type StoreView, stackOf } from "../../state/store/mod.ts";
import { type DetectedProblem, serviceSubject } from "../causes/problem.ts";
import type { ServiceHealth } from "./services.ts";

const MAX_NODES_NAMED = 3;

/** Reports services with a recent OOM kill in one of their tasks, whether or not the task survived. */
export function oomProblems(view: StoreView, services: ServiceHealth[], now: Millis): DetectedProblem[] {
  const reported = view
    .nodes()
    .filter((node) => isReady(node) || isRebooting(node, now))
    .flatMap((node) => node.description?.oomKills?.kills.map((kill) => ({ ...kill, node })) ?? []);
  const byService = Map.groupBy(reported, ({ serviceId }) => serviceId);
  return services.flatMap(({ service }): DetectedProblem | [] => {
    const kills = byService.get(service.id)?.filter((kill) => isOfCurrentVersion(view, service, kill));
    if (!kills?.length) return [];
    const Subject = serviceSubject(service);
    const limit = service.spec.task.limits?.memory;
    const atLimit = kills.every((kill) => kill.atLimit === kills[0]?.atLimit) ? kills[0]?.atLimit : undefined;
    const advice = limit
      ? `${oomReason(limit, atLimit)}: ${atLimit ? "raise mem_limit, or look for a leak" : "see creel top"}`
      : "the node is short of memory: find the cause with creel top, and set mem_limit or add memory";
    return {
      ID: `memory/${service.id}`,
      Kind: "out-of-memory",
      Severity: "warning",
      Subject,
      Summary: `${Subject.Name} ran out of memory`,
      since: minOf(kills.map(({ time }) => time)),
      alertDelay: 0,
      silencedWith: [stackOf(service) ?? Subject.Name],
      causes: () => [
        ...kills
          .slice(0, MAX_NODES_NAMED)
          .map(({ node }) => `the kernel killed one of its processes on ${hostnameOf(node)}`),
        advice,
      ],
    };
  });
}

/** Only a risk: a program with a fixed heap, such as a JVM, can run near its limit for ever. */
export function memoryRisks(view: StoreView): Risk[] {
  const ids = view
    .nodes()
    .flatMap((node) => (isReady(node) && node.description?.highMemoryTasks?.taskIds) || []);
  const tasks = ids.flatMap((id) => view.record(id) ?? []).filter(isLive);
  return [...Map.groupBy(tasks, ({ serviceId }) => serviceId)].flatMap(([id, [task]]): Risk | [] => {
    const [service, limit] = [view.service(id), task?.spec.limits?.memory];
    if (!service || !limit) return [];
    return {
      Kind: "near-memory-limit",
      Subject: serviceSubject(service),
      Summary: `${service.spec.name} stays near its memory limit of ${binarySize(limit)}`,
      Advice: "if its usage in creel top still grows, raise mem_limit before the kernel kills it",
    };
  });
}

function isOfCurrentVersion(view: StoreView, service: Service, { taskId, time }: OomKill): boolean {
  const task = view.record(taskId);
  const isSame = !task || isSameTask(task.spec, service.spec.task, MANAGED_PARTS);
  // a limit that was raised in place began no update
  const [before = 0, now = 0] = [service.previousSpec, service.spec].map((spec) => spec?.task.limits?.memory);
  const since = service.updateStatus?.startedAt ?? (isRaised(before, now) ? service.meta?.updatedAt : 0);
  return isSame && time > (since ?? 0);
}
