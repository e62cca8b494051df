// Decides which unchanged jobs run again, so that new code never sees an old schema, nor old code an empty database.

import { isDeepStrictEqual } from "node:util";
import { maxOf } from "@creel/shared";
import { type Service, type ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { policyOf } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { restartConditionOf } from "@creel/shared/stack";
import { currentTasks } from "../../../diagnostics/causes/progress.ts";
import { hasFailed, isJob, isLive, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { exitedTasks } from "./exited-servers.ts";

const nameOf = ({ spec }: StackService): string => spec?.name ?? "";

/**
 * Returns the reason for each rerun, by service name. `services` are the deployment's services in dependency order.
 * `getsNewTasks` says whether a service's own changes replace its tasks.
 */
export function rerunsOf(
  view: StoreView,
  services: StackService[],
  getsNewTasks: (spec: ServiceSpec) => boolean,
): Map<string, string> {
  const byName = new Map(services.map((each) => [nameOf(each), each]));
  const jobs = new Set(services.filter((each) => runsOnce(view, each)).map(nameOf));
  const stopped = services.filter(
    (each) => exitedTasks(view, view.serviceByName(nameOf(each)), services).length > 0,
  );
  const reasons = new Map(stopped.map((each) => [nameOf(each), "is not running"]));
  if (jobs.size === 0) return reasons;

  for (const job of services.filter((each) => jobs.has(nameOf(each)))) {
    const fresh = job.dependsOn.find(
      ({ service }) => reasons.has(service) || isNewTo(view, nameOf(job), service, byName.get(service)?.spec),
    );
    if (fresh) reasons.set(nameOf(job), `runs after ${fresh.service}`);
  }

  const replaced = new Set(services.filter((each) => reasons.has(nameOf(each)) || getsNewTasks(each.spec)));
  // Set iteration also visits the entries added in the loop.
  for (const service of replaced) {
    for (const { service: name } of service.dependsOn) {
      const job = jobs.has(name) ? byName.get(name) : undefined;
      if (!job) continue;
      if (!reasons.has(name)) reasons.set(name, `runs before ${nameOf(service)}`);
      replaced.add(job);
    }
    for (const other of services)
      if (other.dependsOn.some((each) => each.restart && each.service === nameOf(service)))
        replaced.add(other);
  }
  return reasons;
}

/** A job without a schedule, or a service that has exited successfully and is not restarted. */
function runsOnce(view: StoreView, { spec }: StackService): boolean {
  if (isJob({ spec })) return !hasSchedule(spec);
  const current = view.serviceByName(spec?.name ?? "");
  if (!current || restartConditionOf(spec) === "any") return false;
  const tasks = currentTasks(view, current);
  return !tasks.some(isLive) && tasks.some(({ state }) => state === TaskState.TASK_STATE_COMPLETE);
}

/** Whether the job has never run with this dependency, or with the volumes that it gets. An earlier deployment may have created it. */
function isNewTo(view: StoreView, job: string, dependency: string, wanted: ServiceSpec | undefined): boolean {
  const current = view.serviceByName(dependency);
  if (!current) return wanted !== undefined;
  if (wanted && !isJob(current) && !isDeepStrictEqual(dataOf(wanted), dataOf(current.spec))) return true;
  const runs = view.recordsOfService(view.serviceByName(job)?.id ?? "").map(({ createdAt }) => createdAt);
  return runs.length > 0 && (current.meta?.createdAt ?? 0) > maxOf(runs, 0);
}

/** Where a service's tasks write. */
function dataOf(spec: ServiceSpec | undefined): string[] {
  const { written } = policyOf(spec).data;
  return written.map(({ source, subpath, target }) => `${source}/${subpath}:${target}`).sort();
}

/** Whether a task of a service that runs once has failed, and none has done its work since. */
export function hasFailedRun(view: StoreView, service: Service): boolean {
  const tasks = currentTasks(view, service);
  const isGlobalJob = service.spec.mode?.$case === "globalJob";
  const isSuccessful = (task: TaskRecord): boolean =>
    task.state === TaskState.TASK_STATE_COMPLETE ||
    (isLive(task) && task.state === TaskState.TASK_STATE_RUNNING);
  const hasSuccessfulRetry = ({ slot, nodeId }: TaskRecord): boolean =>
    tasks.some(
      (task) => task.slot === slot && (!isGlobalJob || task.nodeId === nodeId) && isSuccessful(task),
    );
  return tasks.some((task) => hasFailed(task) && !hasSuccessfulRetry(task));
}
