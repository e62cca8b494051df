// The only channel by which features control a service's update: the plan says which tasks run, and which get traffic.
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Rollout } from "@creel/shared/gen/cluster/v1/probation.ts";
import { UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { HEALTH_RECORDS } from "@creel/shared/kinds/health";
import { ROLLOUTS } from "@creel/shared/kinds/rollout";
import { hasMemberCheck, passingMembers } from "../serving/members.ts";
import {
  acceptsTraffic,
  type ChangeSet,
  changesOf,
  hasFailed,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../store/mod.ts";
import { isAwake, sleepChanges, sleepOf } from "./sleep-state.ts";

/** The update follows the service's own settings, and every ready task gets traffic. */
const NO_PLAN = UpdatePlan.fromPartial({ traffic: "both" });

/** The rollout of the service's current version. A rollback ends it. */
export function rolloutOf(view: StoreView, { id, spec, updateStatus }: Service): Rollout | undefined {
  const rollout = view.of(ROLLOUTS).get(id);
  if (!rollout || !updateStatus?.state.startsWith("rollback") || rollout.phase === "keeping") return rollout;
  // a deployment that changes nothing tries the version to which the service was rolled back
  const steps = view.of(DEPLOYMENTS).get(rollout.deployment)?.steps ?? [];
  const isUnchanged = steps.some(({ service, changes }) => service === spec?.name && !changes);
  return isUnchanged && updateStatus.state === "rollback_completed" ? rollout : undefined;
}

/** How the service's tasks are replaced, and which get traffic. */
export function updatePlanOf(view: StoreView, service: Service): UpdatePlan {
  const plan = rolloutOf(view, service)?.plan ?? NO_PLAN;
  // a rollout is stored before the new spec
  if (plan.canary?.oldVersion === service.specVersion) return { ...plan, canary: undefined };
  const awaitsWake = !isAwake(view, service) && view.recordsOfService(service.id).every(wasStoppedForSleep);
  return awaitsWake ? { ...plan, isHeld: true } : plan;
}

/** Whether the service has a new version but no task to replace, as it sleeps. Its first tasks count as an update. */
export function hasUntriedVersion(view: StoreView, service: Service): boolean {
  return (sleepOf(view, service.id) ?? service).specVersion !== service.specVersion;
}

/** The ids of the services whose plans, or whose restarts of unhealthy tasks, may have changed. */
export function replannedServices(changes: ChangeSet): string[] {
  const records = [...changesOf(ROLLOUTS, changes), ...changesOf(HEALTH_RECORDS, changes)].map(
    ({ before, after }) => after ?? before,
  );
  return [...records, ...sleepChanges(changes)].map(({ id }) => id);
}

/** Whether the task was stopped for a sleep, or before it. */
const wasStoppedForSleep = (task: TaskRecord): boolean =>
  task.desiredState === TaskState.TASK_STATE_REMOVE ||
  !(isWanted(task) || hasFailed(task) || task.state === TaskState.TASK_STATE_COMPLETE);

/** The tasks of a service that could take traffic. */
export interface ReadyTasks {
  old: TaskRecord[];
  fresh: TaskRecord[];
  /** New tasks that the plan has not cleared for traffic. */
  withheld: TaskRecord[];
}

/** Partitions the ready tasks by version. */
export function readyTasks(
  view: StoreView,
  service: Service,
  plan = updatePlanOf(view, service),
  isEligible: (task: TaskRecord) => boolean = acceptsTraffic,
): ReadyTasks {
  const ready = view
    .recordsOfService(service.id)
    .filter((task) => isEligible(task) && task.id !== plan.keptTask);
  const old = ready.filter(({ specVersion }) => specVersion !== service.specVersion);
  const current = ready.filter(({ specVersion }) => specVersion === service.specVersion);
  if (!plan.needsClearance || old.length === 0) return { old, fresh: current, withheld: [] };
  const cleared = new Set(plan.cleared);
  return {
    old,
    fresh: current.filter(({ id }) => cleared.has(id)),
    withheld: current.filter(({ id }) => !cleared.has(id)),
  };
}

/** How the visitors of a service's routes are divided during a canary. */
export interface CanarySplit {
  /** The same for all services of one canary and while its share changes, and for no other canary. */
  id: string;
  /** From 0 to 100. */
  percent: number;
  /** The value of `CANARY_PARAMETER` that reaches the new version. */
  secret: string;
  /** The new tasks that are ready and have passed their checks; none while they restart. The others get {@link servingTasks}. */
  tasks: TaskRecord[];
}

/** Undefined unless a canary gets visitors. It changes with the service's tasks, and with {@link replannedServices}. */
export function canarySplit(view: StoreView, service: Service): CanarySplit | undefined {
  const plan = updatePlanOf(view, service);
  if (plan.canary?.percent === undefined) return undefined;
  const { id, percent, secret } = plan.canary;
  return { id, percent, secret, tasks: readyTasks(view, service, plan).fresh };
}

/**
 * The tasks that get new requests and connections. If the planned version has no ready task, the other one serves, unless that is
 * a canary.
 */
export function servingTasks(
  view: StoreView,
  service: Service,
  isEligible?: (task: TaskRecord) => boolean,
): TaskRecord[] {
  const plan = updatePlanOf(view, service);
  const { old, fresh } = readyTasks(view, service, plan, isEligible);
  if (plan.canary) return old;
  if (plan.traffic === "both" || old.length === 0 || fresh.length === 0) return [...old, ...fresh];
  return plan.traffic === "old" ? old : fresh;
}

/** The tasks behind the service's address, published ports and routes. */
export function addressedTasks(view: StoreView, service: Service): TaskRecord[] {
  if (!hasMemberCheck(service)) return servingTasks(view, service);
  const passing = passingMembers(view, service);
  // tasks from before the service had a check
  const unchecked = servingTasks(view, service).filter((task) => !hasMemberCheck(task));
  if (!service.spec.task.members?.hasPrimary) return [...passing, ...unchecked];
  return passing.length > 0 ? passing.slice(0, 1) : unchecked;
}
