import { type Millis, maxOf } from "@creel/shared";
import { CauseKind, type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hasSchedule } from "@creel/shared/schedule";
import { endText, taskName } from "../../causes/format.ts";
import { stuckText } from "../../causes/stuck.ts";
import { mayRestart } from "../../loops/restart-policy.ts";
import { byAge } from "../../loops/slots.ts";
import { fitsSpec } from "../../scheduler/mod.ts";
import {
  acceptsTasks,
  hasFailed,
  isDown,
  isJob,
  isLive,
  isPerNode,
  isUpdating,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../store/mod.ts";
import { currentTasks } from "../runs.ts";
import { type Round, serviceIn } from "./round.ts";

const {
  TASK_STATE_COMPLETE: COMPLETE,
  TASK_STATE_RUNNING: RUNNING,
  TASK_STATE_STARTING: STARTING,
} = TaskState;
/** How long new tasks have to run before their service counts as deployed. */
const STABLE_MS = 1_000;
/** A task whose health check has not passed after this time counts as started. Until then it gets no connections. */
const STARTED_MS = 5_000;
/** How long a service may be without progress: by default, while an image is fetched, and while a job runs. */
const PATIENCE_MS = { default: 5 * 60_000, preparing: 30 * 60_000, job: 6 * 3_600_000 };
/** How long a job that may be a server is waited for. */
const MAY_KEEP_RUNNING_MS = 60_000;
/** Failures of a job's task whose restart policy would go on trying. */
const MAX_JOB_FAILURES = 5;
/** Tasks of a server that end without an error, one after the other. */
const MAX_EXITS = 3;
/** What depends on the time is looked at this often. */
const TICK_MS = 250;

/** How far a service has come with its current spec. The first three are the conditions of dependencies. */
export interface Progress {
  started: boolean;
  healthy: boolean;
  completed: boolean;
  /** Nothing is left to wait for. */
  done: boolean;
  note?: string;
  failure?: { text: string; task?: TaskRecord | undefined };
}

const DONE: Progress = { started: true, healthy: true, completed: true, done: true };

/** Judges a service that has got its spec. */
export function progressOf(round: Round, step: DeploymentStep, service: Service): Progress {
  const { view, now, planning } = round;
  if (hasSchedule(service.spec)) return DONE;
  const tasks = currentTasks(view, service).sort(byAge);
  const all = view.recordsOfService(service.id);
  const wanted = wantedCount(view, service);
  const inEachSlot = (test: (task: TaskRecord) => boolean) =>
    new Set(tasks.filter(test).map((task) => slotOf(service, task))).size >= wanted;
  const runsOnce = isJob(service) || (service.spec!.task!.restart?.condition || "any") !== "any";
  const isComplete = (task: TaskRecord) => runsOnce && task.state === COMPLETE;
  const runsFor = (ms: Millis) => (task: TaskRecord) =>
    isComplete(task) ||
    (isLive(task) && task.state === RUNNING && task.err === "" && now - task.runningSince >= ms);
  const isStarted = (task: TaskRecord) =>
    runsFor(0)(task) || (isLive(task) && task.state === STARTING && now - task.updatedAt >= STARTED_MS);
  const isReplaced =
    isJob(service) || !all.some((task) => isLive(task) && task.specVersion !== service.specVersion);
  const isStopping = (task: TaskRecord) =>
    !isWanted(task) && occupiesNode(task) && !isDown(view.node(task.nodeId));
  const awaitsPort = service.spec!.endpoint?.ports.some(({ awaitedPort }) => awaitedPort) ?? false;

  const completed = inEachSlot(isComplete);
  const isSettled = isReplaced && !isUpdating(service) && !awaitsPort && !all.some(isStopping);
  const isAwaitedToEnd = isJob(service) || dependentsOf(round, step).includes("completed");
  const progress: Progress = {
    started: isReplaced && inEachSlot(isStarted),
    healthy: isReplaced && inEachSlot(runsFor(0)),
    completed,
    done: isAwaitedToEnd ? completed : isSettled && inEachSlot(runsFor(planning ? 0 : STABLE_MS)),
  };
  const limit =
    round.deployment.timeout > 0
      ? Math.min(round.deployment.timeout / 2, MAY_KEEP_RUNNING_MS)
      : MAY_KEEP_RUNNING_MS;
  if (!progress.done && serviceIn(round, step.service).mayKeepRunning && inEachSlot(runsFor(limit)))
    return {
      ...progress,
      done: true,
      note: "it still runs, and is not restarted when it ends: give a server another restart policy",
    };

  const deadline = deadlineOf(round, step, service, tasks);
  if (planning) {
    if (
      progress.done ||
      now >= deadline ||
      tasks.some((task) => isLive(task) && task.nodeId === "" && task.err !== "")
    )
      return DONE;
    round.wakeAt = Math.min(round.wakeAt, deadline);
    return progress;
  }
  const updateFailure = failureOfUpdate(round, step, service);
  if (updateFailure) return { ...progress, done: false, failure: updateFailure };
  if (progress.done) return progress;
  round.wakeAt = Math.min(round.wakeAt, now + TICK_MS);
  // a port is released when its holder has had its turn
  const mayBeStuck =
    !awaitsPort || round.deployment.steps.every(({ state }) => state !== "waiting" && state !== "due");
  const failure = failureOfTasks(round, step, service, tasks, mayBeStuck);
  return {
    ...progress,
    failure: failure ?? (now >= deadline ? timeout(view, tasks, now - lastProgress(step, tasks)) : undefined),
  };
}

const slotOf = (service: Service, task: TaskRecord) => (isPerNode(service) ? task.nodeId : task.slot);

function wantedCount(view: StoreView, { spec }: Service): number {
  const mode = spec!.mode!;
  if (mode.$case === "replicated") return mode.value.replicas;
  if (mode.$case === "replicatedJob") return mode.value.totalCompletions;
  return view.nodes().filter((node) => acceptsTasks(node) && fitsSpec(spec!.task!, node)).length;
}

/** The conditions with which other services of the deployment depend on this one. */
function dependentsOf(round: Round, { service }: DeploymentStep): string[] {
  return round.deployment.steps
    .flatMap((other) => serviceIn(round, other.service).dependsOn)
    .filter((dependency) => dependency.service === service)
    .map(({ condition }) => condition);
}

function lastProgress(step: DeploymentStep, tasks: TaskRecord[]): Millis {
  const first = tasks.filter(({ madeBy }) => madeBy?.kind !== CauseKind.CAUSE_RESTART);
  return maxOf(
    first.map((task) => (hasFailed(task) ? task.createdAt : task.updatedAt)),
    step.appliedAt,
  );
}

function deadlineOf(
  { deployment }: Round,
  step: DeploymentStep,
  service: Service,
  tasks: TaskRecord[],
): Millis {
  if (deployment.timeout < 0) return Number.POSITIVE_INFINITY;
  const { update, task } = service.spec!;
  const isIn = (state: TaskState) => tasks.some((each) => isLive(each) && each.state === state);
  const byDefault = Math.max(
    PATIENCE_MS.default + (task!.container!.healthcheck?.startPeriodNanos ?? 0) / 1e6,
    isIn(TaskState.TASK_STATE_PREPARING) ? PATIENCE_MS.preparing : 0,
    isJob(service) && isIn(RUNNING) ? PATIENCE_MS.job : 0,
  );
  const pauses = isUpdating(service) ? (update?.delay ?? 0) + (update?.monitor || STARTED_MS) : 0;
  return lastProgress(step, tasks) + (deployment.timeout || byDefault) + pauses;
}

function timeout(view: StoreView, tasks: TaskRecord[], ms: Millis): Progress["failure"] {
  const task = tasks.findLast((each) => isLive(each) && each.state !== RUNNING) ?? tasks.findLast(isLive);
  const state =
    task?.state === STARTING
      ? "has not become healthy"
      : task?.state === RUNNING
        ? "still runs"
        : task?.err || task?.message;
  const what = task ? `: ${taskName(view, task)} ${state}` : "";
  const failed = tasks.findLast(hasFailed);
  return {
    text: `did not converge: no progress for ${Math.round(ms / 1000)} s${what}`,
    task: task && task.state >= STARTING ? task : failed,
  };
}

const endOf = (view: StoreView, task: TaskRecord) => `${taskName(view, task)} ${endText(view, task)}`;

/** The update was paused, or the service has gone back by its own settings. */
function failureOfUpdate(
  { view }: Round,
  step: DeploymentStep,
  { updateStatus }: Service,
): Progress["failure"] {
  const { state = "", message = "" } = updateStatus ?? {};
  if (!state.endsWith("paused") && !(step.changes && state.startsWith("rollback"))) return undefined;
  const task = view.record(/task (\S+)$/.exec(message)?.[1] ?? "");
  const what = state === "paused" ? "could not be updated" : "was rolled back";
  return { text: `${what}: ${task ? endOf(view, task) : message}`, task };
}

function failureOfTasks(
  round: Round,
  step: DeploymentStep,
  service: Service,
  tasks: TaskRecord[],
  mayBeStuck: boolean,
): Progress["failure"] {
  const { view, now } = round;
  const last = tasks.findLast(hasFailed);
  if (last && isJob(service)) {
    for (const slot of Map.groupBy(tasks, (task) => slotOf(service, task)).values()) {
      const task = slot.findLast(hasFailed);
      if (!task || slot.some(({ state }) => state === COMPLETE)) continue;
      const isFinal = task === slot.at(-1) && !mayRestart(service, slot, task, now);
      if (isFinal || (task.madeBy?.count ?? 0) + 1 >= MAX_JOB_FAILURES)
        return { text: endText(view, task), task };
    }
  }
  const recent =
    last && last.updatedAt >= step.appliedAt && !isJob(service) && !isUpdating(service) ? last : undefined;
  if (
    recent?.err.includes("unhealthy") &&
    recent.runningSince === 0 &&
    dependentsOf(round, step).includes("healthy")
  )
    return { text: `did not become healthy: ${endOf(view, recent)}`, task: recent };
  // the next deployment may be the remedy
  if (recent && round.isAwaited)
    return { text: `gives way to the next deployment: ${endOf(view, recent)}`, task: recent };
  const ended = tasks.findLast(({ state }) => state === COMPLETE);
  if (
    ended &&
    !isJob(service) &&
    (ended.madeBy?.count ?? 0) + 1 >= MAX_EXITS &&
    ended.updatedAt >= step.appliedAt
  )
    return {
      text: 'keeps ending with status 0, and is restarted: if it is to run once, give it restart: "no"',
      task: ended,
    };
  const stuck = mayBeStuck ? stuckText(view, service, now) : "";
  return stuck === "" ? undefined : { text: `cannot converge: ${stuck}`, task: last };
}
