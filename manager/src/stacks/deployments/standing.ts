// How a service on probation stands, and what the user is told about that.
import { plural } from "@creel/shared/amounts";
import { type Service, TaskError, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Objection, Probation } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { restartConditionOf } from "@creel/shared/stack";
import { endCause, type VerdictCause } from "../../causes/cause.ts";
import { nodeName, taskName } from "../../causes/format.ts";
import { type Progress, STARTED_MS } from "../../causes/progress.ts";
import { endedWithin, isRecycled } from "../../loops/restart-policy.ts";
import { isBadEnd, unreachableAt } from "../../loops/updater/failures.ts";
import { fitsSpec } from "../../scheduler/mod.ts";
import {
  couldNotStart,
  errorCodeOf,
  hasFailed,
  hasLeft,
  isDown,
  isDrained,
  isLive,
  isMisdirected,
  isPaused,
  isPerNode,
  type StoreView,
  servingTasks,
  startsBeside,
  type TaskRecord,
} from "../../store/mod.ts";
import { checksOfService } from "../probation/judgement.ts";
import { changesChecks, durationOf, hasNoReplicas } from "./probation.ts";
import type { Round } from "./round.ts";

/** After so long out of reach, a service gives way to the next deployment. */
const IN_TROUBLE_MS = 60_000;

/** Whether the change has turned out to leave nothing to prove: all tasks stay, and are reached as before. */
export function isNeedless(service: Service, { earlier }: Probation, slots: Progress): boolean {
  if (slots.wanted === 0) return true;
  const known = new Set(earlier);
  const staysAsItIs =
    slots.outdated.length === 0 &&
    slots.readyFor(0) >= slots.wanted &&
    slots.tasks.every(({ id }) => known.has(id));
  return staysAsItIs && !changesChecks(service.previousSpec, service.spec);
}

/** A global service wants no task once its nodes are down. That does not prove the tasks that were lost with them. */
export function lostNodesCause(view: StoreView, service: Service, slots: Progress): VerdictCause | undefined {
  if (!isPerNode(service) || slots.wanted > 0 || slots.completed > 0 || slots.unheard) return undefined;
  const task = slots.tasks.findLast(({ nodeId }) => isDown(view.node(nodeId)));
  return (
    task && { code: "node-down", text: `no task is known to run: ${nodeName(view, task.nodeId)} is down` }
  );
}

/** How many slots lack a new task that gets traffic, or has completed. Those that wait for room or for a recycled worker do not count. */
export function lackingSlots(
  round: Round,
  service: Service,
  slots: Progress,
  deferred: TaskRecord[],
): number {
  const serving = servingTasks(round.view, service).filter(
    ({ specVersion }) => specVersion === service.specVersion,
  );
  const recycled = slots.tasks.filter((task) => isRecycled(service, task));
  const filled = new Set([...serving, ...deferred, ...recycled].map((task) => slots.slotOf(task)));
  return Math.max(0, slots.wanted - slots.completed - filled.size);
}

/** An objection as a cause. */
export function objectionCause(view: StoreView, { taskId, text }: Objection): VerdictCause {
  const task = view.record(taskId);
  return { code: "bad-answers", text: `${task ? taskName(view, task) : "a new task"} ${text}`, task };
}

/** Why the service has failed its probation, if it has. While an update goes on, the updater acts on the same first. */
export function probationFailure(
  round: Round,
  step: DeploymentStep,
  service: Service,
  probation: Probation,
  slots: Progress,
): VerdictCause | undefined {
  if (probation.fault) return objectionCause(round.view, probation.fault);
  // The first tasks of a service may end because others are not there yet, or not start on one node. They are restarted as often as any.
  const hasCompany = round.deployment.steps.some((other) => other !== step && other.changes);
  const isExcused = (task: TaskRecord) =>
    probation.earlier.length === 0 &&
    (hasFailed(task) || restartConditionOf(service.spec) === "any") &&
    endedWithin(task, STARTED_MS) &&
    (hasCompany || couldNotStart(task) || task.state === TaskState.TASK_STATE_COMPLETE);
  const ended = slots.tasks.filter(
    (task) => task.updatedAt >= step.appliedAt && isBadEnd(service, task, probation) && !isExcused(task),
  );
  const share = new Set(ended.map((task) => slots.slotOf(task))).size / slots.wanted;
  return ended[0] && share > (service.spec?.update?.maxFailureRatio ?? 0)
    ? endCause(round.view, ended[0])
    : undefined;
}

/**
 * A new task that its route cannot reach, or that listens on something else while visitors get nothing as the old tasks have had to
 * stop for it. It has as long as in a `service update`, unless the deployment has been given a time.
 */
export function unreachableCause(
  round: Round,
  service: Service,
  probation: Probation,
  slots: Progress,
): VerdictCause | undefined {
  const { view, now, deployment } = round;
  if (deployment.timeout !== 0) return undefined;
  const servesNothing = () => probation.earlier.length > 0 && servingTasks(view, service).length === 0;
  const task = slots.tasks.find(
    (each) =>
      (each.errCode === TaskError.TASK_ERROR_UNROUTABLE || (isMisdirected(each) && servesNothing())) &&
      now >= unreachableAt(service, each, service.spec?.update?.monitor ?? 0),
  );
  return (
    task && { code: "unreachable", text: `${taskName(view, task)} cannot be reached: ${task.err}`, task }
  );
}

/** Whether waiting for the service is probably of no use. */
export function isInTrouble(
  { now }: Round,
  step: DeploymentStep,
  probation: Probation,
  slots: Progress,
): boolean {
  const unreachable = slots.tasks.filter((task) => isLive(task) && errorCodeOf(task) === "unreachable");
  if (unreachable.some(isMisdirected)) return true;
  return (unreachable.length > 0 || probation.waiting !== undefined) && now >= step.appliedAt + IN_TROUBLE_MS;
}

/** What a service waits for whose new tasks are all ready. */
export function servingNote(
  round: Round,
  service: Service,
  probation: Probation,
  slots: Progress,
  deferred: number,
): string {
  if (slots.wanted === 0) return "";
  const { steps, probationUntil } = round.deployment;
  const beside = startsBeside(probation) && slots.outdated.length > 0 ? " beside the old one" : "";
  const others = steps.filter(
    ({ changes, state, servingSince }) => changes && state !== "done" && servingSince === 0,
  );
  return [
    `the new version ${probation.hasChecks ? "serves" : "runs"}${beside}, on probation for ${durationOf(round, service) / 1000} s`,
    ...(deferred > 0 ? [`no room for ${plural(deferred, "task")} until then`] : []),
    ...(probationUntil === 0 && others[0] ? [`waits for ${others[0].service}`] : []),
  ].join("; ");
}

/** Names the nodes on which a global service gets its new version only later. */
function untriedNote(view: StoreView, service: Service): string | undefined {
  const task = service.spec?.task;
  if (!task || !isPerNode(service)) return undefined;
  const names = view
    .nodes()
    .filter(
      (node) =>
        (isDown(node) || isPaused(node)) && !hasLeft(node) && !isDrained(node) && fitsSpec(task, node),
    )
    .map((node) => `${hostnameOf(node)} (${isDown(node) ? "down" : "paused"})`);
  return names.length > 0 ? `the new version is untried on ${names.sort().join(", ")}` : undefined;
}

/** What a probation that has ended well could not show; empty if nothing. */
export function unprovenNote(
  view: StoreView,
  service: Service,
  { passed, visits, wasAsked, silentNodes, shared }: Probation,
  slots: Progress,
): string {
  const untried = untriedNote(view, service);
  if (slots.wanted === 0 && (!passed || hasNoReplicas(service.spec)))
    return untried ?? "the new version is untried, as no task is to run";
  const names = silentNodes.flatMap((id) => view.node(id) ?? []).map(hostnameOf);
  const hasRoute = checksOfService(service.spec).some(({ isRoute }) => isRoute);
  return [
    ...(untried ? [untried] : []),
    ...(slots.tasks.some((task) => isRecycled(service, task))
      ? ["a new task has exited and was restarted, which is normal only for a queue worker"]
      : []),
    ...(wasAsked && visits === 0
      ? [
          `only Creel's own request has tried the new version, as ${hasRoute ? "no visitor has come" : "Creel does not see what goes through a published port"}`,
        ]
      : []),
    ...(shared ? [`${objectionCause(view, shared).text}, like the version before`] : []),
    ...(names.length > 0
      ? [`its tasks on ${names.join(", ")} could not be asked, so their answers were not compared`]
      : []),
  ].join("; ");
}
