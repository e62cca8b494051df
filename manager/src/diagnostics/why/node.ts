import type { Millis, Why, WhyCause } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import { Availability, type FullDisk, type Node, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { placeText } from "@creel/shared/places";
import { isSameContainer } from "@creel/shared/spec-differences";
import { tasksInSlot } from "../../orchestration/loops/slots.ts";
import {
  amountText,
  FAILURE_LIMIT,
  FAILURE_WINDOW,
  failureWeight,
} from "../../orchestration/scheduler/mod.ts";
import { diskProblems } from "../../state/locations/places.ts";
import {
  hasFailed,
  isLive,
  isUnreported,
  occupiesNode,
  type StoreView,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { failureText, newCause, stopText, taskName } from "../causes/format.ts";
import { unavailableText } from "../causes/placement.ts";
import type { DiagnosticContext } from "../causes/problem.ts";

const TASKS_NAMED = 3;
const STATE_TEXTS: Partial<Record<NodeState, string>> = {
  [NodeState.NODE_STATE_DOWN]: "is down",
  [NodeState.NODE_STATE_DISCONNECTED]: "is disconnected",
  [NodeState.NODE_STATE_READY]: "is ready",
};

/** Explains a node: its state and availability, the tasks that left it or failed on it, its reserved resources. */
export function whyNode({ view, now, sources }: DiagnosticContext, node: Node): Why {
  const tasks = view.recordsOnNode(node.id);
  const live = tasks.filter(isLive);
  const causes = [
    ...stateCauses(node),
    ...diskCauses(view, node),
    ...availabilityCauses(view, node, live),
    ...movedTasks(view, node),
    ...failures(view, tasks, now),
    ...sources.flatMap((source) => source.nodeCauses?.(view, node) ?? []),
    ...reservations(node, tasks.filter(occupiesNode)),
  ];
  causes.sort((a, b) => b.at - a.at);
  const state = unavailableText(node);
  const assigned = `${plural(live.length, "task")} ${live.length === 1 ? "is" : "are"} assigned to it`;
  const summary = `${hostnameOf(node)} ${state === "" ? "is ready" : `${state}: it takes no tasks`}; ${assigned}`;
  return { kind: "node", id: node.id, name: hostnameOf(node), now, summary, stuck: "", causes };
}

function stateCauses(node: Node): WhyCause[] {
  const { status, meta } = node;
  const since = status?.since || meta?.createdAt || 0;
  const message = status?.message ? `: ${status.message.replace(/^heartbeat failure: /, "")}` : "";
  const state =
    (status && STATE_TEXTS[status.state]) ??
    `its agent has not ${isUnreported(node) ? "reported" : "connected"} yet`;
  return [newCause("node-state", since, `${state}${message}`)];
}

function diskCauses(view: StoreView, node: Node): WhyCause[] {
  const { failed, full } = diskProblems(view, node);
  return [
    ...failed.map((place) => newCause("disk-failed", place.since, placeText(place, hostnameOf(node)))),
    ...full.map((disk) => newCause("disk-full", disk.since, fullDiskText(disk))),
  ];
}

export function fullDiskText({ path, percent, inodes }: FullDisk): string {
  const what = `${inodes ? "the inodes of " : ""}the file system of ${path}`;
  return `${percent} % of ${what} ${inodes ? "are" : "is"} used: see 'creel system df' on the node`;
}

function availabilityCauses(view: StoreView, node: Node, live: TaskRecord[]): WhyCause[] {
  const { availability } = node.spec ?? {};
  if (availability === Availability.AVAILABILITY_PAUSE) {
    return [newCause("availability", 0, "is paused: it keeps its tasks but gets no new ones")];
  }
  if (availability !== Availability.AVAILABILITY_DRAIN) return [];
  if (live.length === 0) return [newCause("availability", 0, "is drained: it takes no tasks")];
  const text = `is drained; ${plural(live.length, "task")} left until the replacements run`;
  return [newCause("availability", 0, text, exampleTasks(view, live))];
}

/** Describes the outcome for a task that was evicted from its node. */
function evictionOutcome(view: StoreView, task: TaskRecord): string {
  const service = view.service(task.serviceId);
  const successor =
    service && tasksInSlot(view, service, task).findLast((each) => each.createdAt > task.createdAt);
  if (!successor || successor.nodeId === task.nodeId) return "interrupted";
  return successor.nodeId === "" ? "without a node" : "moved away";
}

/** Tasks evicted from the node, grouped by cause, time and outcome. */
function movedTasks(view: StoreView, node: Node): WhyCause[] {
  const stopped = Iterator.from(view.records()).filter(
    (task) => task.nodeId === node.id && task.stoppedBy?.subject === node.id,
  );
  const groups = Map.groupBy(
    stopped,
    (task) => `${task.stoppedBy?.at} ${task.stoppedBy?.kind} ${evictionOutcome(view, task)}`,
  );
  return [...groups.values()].map((tasks) => {
    const cause = tasks[0].stoppedBy!;
    const text = `${plural(tasks.length, "task")} ${evictionOutcome(view, tasks[0])}: ${stopText(view, cause)}`;
    return newCause("moved", cause.at, text, exampleTasks(view, tasks));
  });
}

function failures(view: StoreView, tasks: TaskRecord[], now: Millis): WhyCause[] {
  const failed = tasks.filter((task) => hasFailed(task) && task.statusAt > now - FAILURE_WINDOW);
  return [...Map.groupBy(failed, ({ serviceId }) => serviceId).values()].map((all) => {
    const last = all.reduce((a, b) => (b.statusAt > a.statusAt ? b : a));
    const current = view.service(last.serviceId)?.spec.task ?? last.spec;
    const ofCurrent = all.filter(({ spec }) => isSameContainer(spec, current));
    const avoided = ofCurrent.reduce((sum, task) => sum + failureWeight(task), 0) >= FAILURE_LIMIT;
    const text = `${last.group.serviceName} failed ${plural(all.length, "time")} in the last 5 minutes: ${failureText(last.err)}`;
    return newCause(
      avoided ? "avoided" : "failed",
      last.statusAt,
      avoided ? `${text}; the scheduler prefers other nodes for it` : text,
      exampleTasks(view, all),
    );
  });
}

/** The resources that the node's tasks reserve. */
function reservations({ description }: Node, tasks: TaskRecord[]): WhyCause[] {
  const all = description?.resources;
  const sum = { cpu: 0, memory: 0 };
  for (const { spec } of tasks) {
    sum.cpu += spec.reservations?.nanoCpus ?? 0;
    sum.memory += spec.reservations?.memoryBytes ?? 0;
  }
  const parts = [
    { resource: "memory", count: sum.memory, of: all?.memoryBytes ?? 0, what: "of memory" },
    { resource: "cpu", count: sum.cpu, of: all?.nanoCpus ?? 0, what: "CPUs" },
  ].filter(({ count }) => count > 0);
  if (parts.length === 0) return [];
  const texts = parts.map(
    ({ resource, count, of, what }) =>
      `${amountText({ resource, count })} of ${amountText({ resource, count: of })} ${what}`,
  );
  return [newCause("resources", 0, `reserved: ${texts.join(", ")}`)];
}

function exampleTasks(view: StoreView, tasks: TaskRecord[]): { tasks: string[]; count: number } {
  const names = new Set(tasks.map((task) => taskName(view, task)));
  return { tasks: [...names].slice(0, TASKS_NAMED), count: tasks.length };
}
