import { append, type Millis } from "@creel/shared";
import type { Action, TaskAssignment } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ChangeSet,
  inBatches,
  isWanted,
  occupiesNode,
  type StoreView,
  type TaskGroup,
  type TaskRecord,
} from "../store/mod.ts";
import { noSuitableNode } from "./explanation.ts";
import { findRejectingFilter } from "./filters.ts";
import { Pending, type PendingTasks } from "./pending.ts";
import { placeTasks } from "./placement.ts";
import { type Requirements, requirementsOf } from "./requirements.ts";
import { Usage } from "./usage.ts";
import { homeOf } from "./volumes.ts";

/** Most assignments in one round, which then takes about 20 ms and leaves time for the leader's other work. */
const MAX_ASSIGNMENTS = 10_000;

/** One scheduling round. `wakeAt`: when to run the next one although nothing has changed. */
type Scheduler = (
  view: StoreView,
  changed: ChangeSet,
  context: { now: Millis },
) => { actions: Action[]; wakeAt?: Millis };

/** Assigns pending tasks to nodes, or records why no node is suitable. */
export function scheduler(): Scheduler {
  const usage = new Usage();
  const pending = new Pending();
  return (view, changed, { now }) => {
    usage.sync(view, changed);
    pending.sync(view, changed);
    if (mayFreeResources(changed)) pending.retry();
    const assignments: TaskAssignment[] = [];
    for (const [group, tasks] of pending.take()) {
      const batch = assign(view, usage, group, tasks, now, MAX_ASSIGNMENTS - assignments.length);
      for (const assignment of batch.assignments) assignments.push(assignment);
      if (!batch.complete) pending.putBack(group);
      if (assignments.length >= MAX_ASSIGNMENTS) break;
    }
    const actions = inBatches(assignments).map(
      (batch): Action => ({ kind: { $case: "assignTasks", value: { tasks: batch } } }),
    );
    return pending.done ? { actions } : { actions, wakeAt: now };
  };
}

/** Whether a change may have freed resources, so that pending tasks fit. */
function mayFreeResources(changed: ChangeSet): boolean {
  if (changed.full || changed.nodes.size > 0) return true;
  for (const { before, after } of changed.tasks.values()) {
    if (!before || !occupiesNode(before)) continue;
    if (!after || !occupiesNode(after) || (isWanted(before) && !isWanted(after))) return true;
  }
  return false;
}

/** Assignments for tasks of one group. `complete` is false if the limit was reached. */
interface AssignmentBatch {
  assignments: TaskAssignment[];
  complete: boolean;
}

function assign(
  view: StoreView,
  usage: Usage,
  group: TaskGroup,
  tasks: PendingTasks,
  now: Millis,
  limit: number,
): AssignmentBatch {
  const requirements = requirementsOf(view, group);
  // Either all tasks of a group have a preset node (global services), or none has.
  const [first] = tasks.values();
  return first!.nodeId !== ""
    ? assignToPresetNodes(usage, requirements, tasks, limit)
    : assignToBestNodes(view, usage, requirements, tasks, now, limit);
}

function assignToPresetNodes(
  usage: Usage,
  requirements: Requirements,
  tasks: PendingTasks,
  limit: number,
): AssignmentBatch {
  const assignments: TaskAssignment[] = [];
  for (const task of tasks.values()) {
    if (assignments.length >= limit) return { assignments, complete: false };
    const result = assignToPresetNode(usage, requirements, task);
    if (typeof result !== "string") assignments.push(result);
    else if (task.err !== result) assignments.push(refusal(task, result));
  }
  return { assignments, complete: true };
}

function assignToBestNodes(
  view: StoreView,
  usage: Usage,
  requirements: Requirements,
  tasks: PendingTasks,
  now: Millis,
  limit: number,
): AssignmentBatch {
  const batch: TaskRecord[] = [];
  const returned: TaskAssignment[] = [];
  let examined = 0;
  for (const task of tasks.values()) {
    if (batch.length + returned.length >= limit) break;
    examined++;
    const result = returnToVolumes(view, usage, requirements, task);
    if (result === undefined) batch.push(task);
    else if (typeof result !== "string") returned.push(result);
    else if (result !== task.err) returned.push(refusal(task, result));
  }
  const complete = examined === tasks.size;
  if (batch.length === 0) return { assignments: returned, complete };
  const restoreCounts = excludeReplacedTasks(view, usage, batch);
  const ids = batch.map((task) => task.id);
  const { placements, err } = placeTasks(usage, requirements, ids, now);
  restoreCounts();
  const assignments: TaskAssignment[] = placements.map((placement, i) => ({
    taskId: ids[i]!,
    err: "",
    ...placement,
  }));
  append(assignments, returned);
  if (err === "") return { assignments, complete };
  const unplaced = complete ? batch.slice(placements.length) : [...tasks.values()].slice(placements.length);
  for (const task of unplaced) {
    if (task.err === err) continue;
    if (assignments.length >= limit) return { assignments, complete: false };
    assignments.push(refusal(task, err));
  }
  return { assignments, complete: true };
}

/**
 * Assigns the task to the node that has the data of its slot, or returns the reason why that is not possible. Undefined if
 * there is no such node.
 */
function returnToVolumes(
  view: StoreView,
  usage: Usage,
  requirements: Requirements,
  task: TaskRecord,
): TaskAssignment | string | undefined {
  const home = homeOf(view, task, requirements);
  const info = home && usage.node(home.nodeId);
  if (!info) return undefined;
  if (findRejectingFilter(requirements, info))
    return noSuitableNode({ ...requirements, volumes: home.volumes, home: home.nodeId }, usage.nodes());
  const genericResources = usage.reserve(info, requirements, task.id);
  return { taskId: task.id, nodeId: info.node.id, err: "", genericResources };
}

function refusal(task: TaskRecord, err: string): TaskAssignment {
  return { taskId: task.id, nodeId: "", err, genericResources: [] };
}

/** Assigns the task to its preset node, or returns the reason why that is not possible. */
function assignToPresetNode(
  usage: Usage,
  requirements: Requirements,
  task: TaskRecord,
): TaskAssignment | string {
  const info = usage.node(task.nodeId);
  if (!info) return "no suitable node";
  if (findRejectingFilter(requirements, info)) return noSuitableNode(requirements, [info]);
  const genericResources = usage.reserve(info, requirements, task.id);
  return { taskId: task.id, nodeId: task.nodeId, err: "", genericResources };
}

/**
 * Excludes tasks that are about to be replaced from the counts used for spreading. Otherwise updates would fill the
 * nodes that are updated last. Returns a function that restores the counts.
 */
function excludeReplacedTasks(view: StoreView, usage: Usage, tasks: TaskRecord[]): () => void {
  const replacements = tasks.filter((t) => t.madeBy?.kind !== CauseKind.CAUSE_MODE);
  if (replacements.length === 0) return () => {};
  const slots = new Set(replacements.map((t) => t.slot));
  const serviceId = replacements[0]!.serviceId;
  const excluded = view
    .recordsOfService(serviceId)
    .filter((t) => slots.has(t.slot) && isWanted(t) && occupiesNode(t))
    .flatMap((t) => usage.node(t.nodeId) ?? []);
  for (const info of excluded) usage.countWanted(info, serviceId, -1);
  return () => {
    for (const info of excluded) usage.countWanted(info, serviceId, 1);
  };
}
