// The disruption rule for services with members: healthy members stop one at a time, and only while all others are healthy.
import { compareIds, type Millis, maxOf } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { memberName } from "@creel/shared/members";
import { addressedTasks, wantedReplicas } from "../../state/feature-state/mod.ts";
import { dataVolumes, replacementOf } from "../../state/locations/mod.ts";
import { hasMemberCheck, hasMembers } from "../../state/serving/members.ts";
import {
  acceptsTraffic,
  isDrained,
  isReady,
  isUpdating,
  isWanted,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { nodeName } from "../../state/task-texts.ts";
import { fitsSpec } from "../scheduler/mod.ts";

/** A member must be healthy for this long before the next one stops, since a process may crash soon after it starts. */
export const SETTLE_MS = 3_000;

/** Reasons to stop a member, highest priority first. */
const REASONS = ["move", "drain", "update"] as const;

/** A healthy member that is queued to stop. */
export interface PendingMemberStop {
  task: TaskRecord;
  reason: (typeof REASONS)[number];
}

/** The health of a service's members, and the queue of pending stops. */
export interface Roster {
  healthy: TaskRecord[];
  /** The slots without a healthy task. */
  missing: number[];
  /** Pending stops, in execution order. */
  pendingStops: PendingMemberStop[];
  /** When the last member to start will have settled. */
  settledAt: Millis;
}

const rosters = new WeakMap<StoreView, Map<string, Roster>>();

/** A pure function of the view, so all loops in a round agree on which member stops next. */
export function rosterOf(view: StoreView, service: Service): Roster {
  const known = rosters.getOrInsertComputed(view, () => new Map());
  return known.getOrInsertComputed(service.id, () => readRoster(view, service));
}

function readRoster(view: StoreView, service: Service): Roster {
  const tasks = view.recordsOfService(service.id);
  const healthy = tasks.filter((task) => acceptsTraffic(task) && isReady(view.node(task.nodeId)));
  const replicas = wantedReplicas(view, service);
  const slots = new Set(tasks.filter(isWanted).map(({ slot }) => slot));
  // a slot is empty until its next task is created, or for good if the restart policy says so
  for (const { slot, desiredState } of tasks)
    if (slots.size < replicas && desiredState < TaskState.TASK_STATE_REMOVE) slots.add(slot);
  for (let slot = 1; slots.size < Math.min(replicas, tasks.length + 1); slot++) slots.add(slot);
  for (const { slot } of healthy) slots.delete(slot);

  const addressed = new Set(hasMemberCheck(service) ? addressedTasks(view, service) : []);
  const order = (a: PendingMemberStop, b: PendingMemberStop) =>
    REASONS.indexOf(a.reason) - REASONS.indexOf(b.reason) ||
    drainOrder(view, a.task, b.task) ||
    Number(addressed.has(a.task)) - Number(addressed.has(b.task)) ||
    b.task.slot - a.task.slot;
  const stops = healthy.flatMap((task) => {
    const reason = reasonToStop(view, service, task);
    return reason ? [{ task, reason }] : [];
  });
  const startTimes = healthy.map(({ runningSince }) => runningSince);
  return {
    healthy,
    missing: [...slots].sort((a, b) => a - b),
    pendingStops: stops.sort(order),
    settledAt: maxOf(startTimes, 0) + SETTLE_MS,
  };
}

/** All services leave drained nodes in the same order. If each began with a different node, no node would become empty. */
function drainOrder(view: StoreView, a: TaskRecord, b: TaskRecord): number {
  const [first, second] = [view.node(a.nodeId), view.node(b.nodeId)];
  if (!isDrained(first) || !isDrained(second)) return Number(isDrained(second)) - Number(isDrained(first));
  return (first?.meta?.updatedAt ?? 0) - (second?.meta?.updatedAt ?? 0) || compareIds(a.nodeId, b.nodeId);
}

function reasonToStop(
  view: StoreView,
  service: Service,
  task: TaskRecord,
): PendingMemberStop["reason"] | undefined {
  const isMoved = (volume: string) => {
    const { kind, phase, fromNodeId } = replacementOf(view, volume) ?? {};
    return kind === "move" && phase === Phase.PHASE_STOPPING && fromNodeId === task.nodeId;
  };
  if (dataVolumes(view, task).some(isMoved)) return "move";
  const node = view.node(task.nodeId);
  const isCurrent = task.specVersion === service.specVersion;
  if (isDrained(node) || (node && isCurrent && !fitsSpec(task.spec, node))) return "drain";
  return !isCurrent && isUpdating(service) ? "update" : undefined;
}

/** Why a member may not stop yet: other members are missing, are ahead in the queue, or have only just started. */
export type MemberWait =
  | { code: "missing"; slots: number[] }
  | { code: "turn"; slots: number[] }
  | { code: "settling" };

/** Must be checked before any voluntary stop. Returns undefined if the task may stop; only healthy members ever wait. */
export function memberWait(view: StoreView, task: TaskRecord, now: Millis): MemberWait | undefined {
  const service = view.service(task.serviceId);
  if (!service || !hasMembers(service)) return undefined;
  const { healthy, missing, pendingStops, settledAt } = rosterOf(view, service);
  if (!healthy.includes(task)) return undefined;
  if (missing.length > 0) return { code: "missing", slots: missing };
  const [first] = pendingStops;
  if (first && first.task !== task) return { code: "turn", slots: [first.task.slot] };
  return healthy.length > 1 && now < settledAt ? { code: "settling" } : undefined;
}

const MAX_NAMED = 5;

/** "db-1, db-3" */
export function memberNames({ spec }: Service, slots: number[]): string {
  const more = slots.length > MAX_NAMED ? ` and ${slots.length - MAX_NAMED} more` : "";
  const names = slots.slice(0, MAX_NAMED).map((slot) => memberName(spec.name, spec.labels, slot));
  return names.join(", ") + more;
}

/** "db-2 is missing" */
export function missingText(service: Service, slots: number[]): string {
  return `${memberNames(service, slots)} ${slots.length === 1 ? "is" : "are"} missing`;
}

/** A pending stop, with an explanation of its wait. */
export interface ExplainedWait extends PendingMemberStop {
  wait: MemberWait;
  /** "the update of db-1 waits while db-2 is missing" */
  text: string;
}

/** Explains a service's pending stops, omitting the short wait for a member to settle. */
export function memberWaits(view: StoreView, service: Service): ExplainedWait[] {
  return (hasMembers(service) ? rosterOf(view, service).pendingStops : []).flatMap(({ task, reason }) => {
    const wait = memberWait(view, task, Number.POSITIVE_INFINITY);
    if (!wait || wait.code === "settling") return [];
    const name = memberNames(service, [task.slot]);
    const what = {
      move: `the move of the volume of ${name}`,
      drain: `taking ${name} off ${nodeName(view, task.nodeId)}`,
      update: `the update of ${name}`,
    }[reason];
    const why =
      wait.code === "missing"
        ? `while ${missingText(service, wait.slots)}`
        : `for its turn: ${memberNames(service, wait.slots)} comes first`;
    return [{ task, reason, wait, text: `${what} waits ${why}` }];
  });
}
