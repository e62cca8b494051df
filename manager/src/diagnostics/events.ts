import {
  Availability,
  type Node,
  NodeRole,
  NodeState,
  type Secret,
  type Service,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import {
  type Change,
  type ChangeSet,
  errorCodeOf,
  isFinished,
  type StoreView,
  type TaskRecord,
} from "../state/store/mod.ts";
import { creationText, stopText, taskName } from "./causes/format.ts";
import { rounded, scaleCauseText, scaleChangeBetween } from "./causes/scaling.ts";

/** A change of an object, as users see it in `docker events`. */
export interface ClusterEvent {
  /** A cluster-wide unique id, identical on all managers: `LOG_INDEX.POSITION`. */
  sequence: string;
  timeNanos: number;
  type: "node" | "service" | "network" | "secret" | "config" | "task";
  action: "create" | "update" | "remove";
  id: string;
  /** As in Docker: `name`, and `X.old` and `X.new` for each changed field. */
  attributes: Record<string, string>;
}

/**
 * The events for the changes of an entry, tasks last. Internal changes such as allocation have no events. `view` is used
 * for the names of nodes when a task event is read.
 */
export function eventsOf(changes: ChangeSet, view: () => StoreView): ClusterEvent[] {
  const timeNanos = changes.time * 1_000_000;
  const events: ClusterEvent[] = [];
  const sequence = () => `${changes.index}.${events.length}`;
  const add = <T extends { spec?: { name: string } }>(
    type: ClusterEvent["type"],
    map: ReadonlyMap<string, Change<T>>,
    differences: (before: T, after: T) => Record<string, string> = () => ({}),
    name = (object: T): string => object.spec?.name ?? "",
  ) => {
    for (const [id, change] of map) {
      const { before, after } = change;
      const action = actionOf(change);
      const changed = before && after ? differences(before, after) : {};
      if (action === "update" && Object.keys(changed).length === 0 && before?.spec === after?.spec) continue;
      const attributes = { name: name(change.after ?? change.before!), ...changed };
      events.push({ sequence: sequence(), timeNanos, type, action, id, attributes });
    }
  };
  add("node", changes.nodes, nodeDifferences, (node) => node.spec?.name || hostnameOf(node));
  add("service", changes.services, serviceDifferences);
  add("network", changes.networks);
  for (const type of ["secret", "config"] as const) {
    const visible = new Map([...changes[`${type}s`]].filter(([, change]) => !onlyDeletesRevisions(change)));
    add(type, visible, (before, after) =>
      changed(before, after, { revision: ({ revision }) => `${revision}` }),
    );
  }
  for (const [id, change] of changes.tasks) {
    if (changesState(change)) events.push(new TaskEvent(sequence(), timeNanos, id, change, view));
  }
  return events;
}

function actionOf({ before, after }: Change<unknown>): ClusterEvent["action"] {
  if (!before) return "create";
  return after ? "update" : "remove";
}

function changesState({ before, after }: Change<TaskRecord>): boolean {
  return before?.state !== after?.state || before?.desiredState !== after?.desiredState;
}

/** An entry may have thousands of task events, mostly unread, so the attributes are built on access. */
class TaskEvent implements ClusterEvent {
  readonly type = "task";
  readonly sequence: string;
  readonly timeNanos: number;
  readonly id: string;
  private readonly change: Change<TaskRecord>;
  private readonly view: () => StoreView;

  constructor(
    sequence: string,
    timeNanos: number,
    id: string,
    change: Change<TaskRecord>,
    view: () => StoreView,
  ) {
    this.sequence = sequence;
    this.timeNanos = timeNanos;
    this.id = id;
    this.change = change;
    this.view = view;
  }

  get action(): ClusterEvent["action"] {
    return actionOf(this.change);
  }

  get attributes(): Record<string, string> {
    const { before, after } = this.change;
    const view = this.view();
    const task = after ?? before;
    const attributes: Record<string, string> = {
      name: taskName(view, task),
      serviceID: task.serviceId,
      ...(task.nodeId && { nodeID: task.nodeId }),
      ...(before && after && changed(before, after, TASK_FIELDS)),
    };
    if (task.err !== "") attributes.error = task.err;
    if (task.state === TaskState.TASK_STATE_SHUTDOWN && errorCodeOf(task) === "hook-failed")
      attributes.preStop = "failed";
    if (after && isFinished(after)) attributes.exitCode = String(after.exitCode);
    const made = !before && after?.madeBy ? creationText(view, after.madeBy) : "";
    const stopped = after?.stoppedBy && !before?.stoppedBy ? stopText(view, after.stoppedBy) : "";
    if (made || stopped) attributes.cause = made || stopped;
    return attributes;
  }
}

/** The fields whose changes are reported, each with its formatter. */
type Fields<T> = Record<string, (object: T) => string>;

const TASK_FIELDS: Fields<TaskRecord> = {
  state: ({ state }) => enumName(TaskState, "TASK_STATE_", state),
  desiredstate: ({ desiredState }) => enumName(TaskState, "TASK_STATE_", desiredState),
};

function changed<T>(before: T, after: T, fields: Fields<T>): Record<string, string> {
  const attributes: Record<string, string> = {};
  for (const [name, format] of Object.entries(fields)) {
    if (format(before) === format(after)) continue;
    attributes[`${name}.old`] = format(before);
    attributes[`${name}.new`] = format(after);
  }
  return attributes;
}

function enumName(names: Record<string, number>, prefix: string, value: number): string {
  const name = Object.keys(names).find((key) => names[key] === value);
  return name?.slice(prefix.length).toLowerCase() ?? "unknown";
}

function nodeDifferences(before: Node, after: Node): Record<string, string> {
  const state = (node: Node) => enumName(NodeState, "NODE_STATE_", node.status?.state ?? 0);
  const role = (node: Node) => enumName(NodeRole, "NODE_ROLE_", node.spec?.role ?? 0);
  const availability = (node: Node) => enumName(Availability, "AVAILABILITY_", node.spec?.availability ?? 0);
  return changed(before, after, { state, role, availability });
}

function serviceDifferences(before: Service, after: Service): Record<string, string> {
  const replicas = ({ spec }: Service) =>
    spec?.mode?.$case === "replicated" ? String(spec.mode.value.replicas) : "";
  const image = (service: Service) => service.spec?.task?.container?.image ?? "";
  const update = (service: Service) => service.updateStatus?.state ?? "";
  const attributes = changed(before, after, { replicas, image });
  const scaled = scaleChangeBetween(before, after);
  if (scaled) attributes.cause = scaleCauseText(scaled);
  for (const { kind, total } of scaled?.loads ?? []) attributes[`load.${kind}`] = String(rounded(total));
  const [old, now] = [update(before), update(after)];
  if (old !== now && now !== "") {
    if (old !== "") attributes["updatestate.old"] = old;
    attributes["updatestate.new"] = now;
  }
  return attributes;
}

function onlyDeletesRevisions({ before, after }: Change<Secret>): boolean {
  return !!before && !!after && after.revisions.length < before.revisions.length;
}
