import { type Clock, elapsed, type Millis, type Timer } from "@creel/shared";
import { type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { writtenVolumes } from "@creel/shared/volume-mounts";
import { SlotFinder } from "../loops/slots.ts";
import { acceptsTraffic, isReady, type StoreView, type TaskRecord } from "../store/mod.ts";
import type { AssignmentTracker } from "./assignments.ts";
import type { Endpoints } from "./endpoints.ts";

/** Short, as the next task may have to wait for this one's end. The slowest of many nodes takes longer. */
const maxDelayMs = (nodes: number): Millis => Math.min(Math.max(2_000, 200 * nodes), 10_000);
/** While other replicas serve, waiting costs only time. By default, a node that stalls for longer is marked down. */
const REDUNDANT_DELAY_MS = 15_000;
/** A task whose replacement runs holds nothing up, so it also waits for nodes that reconnect. */
const REPLACED_DELAY_MS = 30_000;
/** It waits this much longer for a connected node that is slow, but not stuck. */
const SLOW_NODE_EXTRA_MS = 90_000;
/** A node is stuck if it takes longer than this to apply one message. */
const STUCK_MS = 60_000;
const RECHECK_MS = 5_000;

type Tables = Pick<Endpoints, "table">;

interface Group {
  tasks: TaskRecord[];
  /** The versions of the networks' endpoint tables from which the tasks are missing. */
  versions: Map<string, number>;
  until: Millis;
  isReplaced: boolean;
}

/** What matters of a node's session. */
interface NodeSession {
  open: boolean;
  applyingSince: Millis | undefined;
  tracker: Pick<AssignmentTracker, "hasApplied">;
}

/** Whether the change stops a task that has got connections until now. */
export function isDrained(before: TaskRecord, after: TaskRecord): boolean {
  return before.desiredState === TaskState.TASK_STATE_RUNNING && isLeaving(after);
}

function isLeaving({ state, desiredState, taskNetworks }: TaskRecord): boolean {
  return (
    state === TaskState.TASK_STATE_RUNNING &&
    taskNetworks.length > 0 &&
    desiredState > TaskState.TASK_STATE_RUNNING
  );
}

/** Until when the tasks wait for the node with this session. */
function deadlineOf({ until, isReplaced }: Group, session: NodeSession | undefined): Millis {
  if (!isReplaced || !session?.open) return until;
  const stuckAt = (session.applyingSince ?? Number.POSITIVE_INFINITY) + STUCK_MS;
  return Math.min(Math.max(until, stuckAt), until + SLOW_NODE_EXTRA_MS);
}

/** Whether a task may be held for long. Not if it writes to a volume, whose next user may be waiting. */
function mayLinger(view: StoreView, { spec, nodeId }: TaskRecord): boolean {
  return writtenVolumes(spec.container?.mounts).length === 0 && isReady(view.node(nodeId));
}

/** The tasks that may linger, and whose services have another replica that serves. Members cannot stand in for each other. */
function redundantOf(view: StoreView, tasks: TaskRecord[]): TaskRecord[] {
  const candidates = tasks.filter((task) => !task.spec.members && mayLinger(view, task));
  return [...Map.groupBy(candidates, ({ serviceId }) => serviceId)].flatMap(([serviceId, own]) =>
    view.recordsOfService(serviceId).some(acceptsTraffic) ? own : [],
  );
}

/** The tasks that may linger, and in whose slots another task serves. */
function replacedOf(view: StoreView, tasks: TaskRecord[]): TaskRecord[] {
  const finder = new SlotFinder(view);
  return tasks.filter((task) => {
    const service = view.service(task.serviceId);
    return service && mayLinger(view, task) && finder.slotOf(service, task).some(acceptsTraffic);
  });
}

/**
 * Tasks whose nodes learn that they are to stop only when no other node sends them new connections. The next users of their
 * volumes are held back with them: a node lets tasks that it believes to be wanted share a volume.
 */
export class DrainingTasks {
  readonly #clock: Clock;
  readonly #onTimeout: () => void;
  readonly #timers = new Set<Timer>();
  readonly #replaced = new Map<string, TaskRecord>();
  #groups: Group[] = [];
  #successors: TaskRecord[] = [];

  /** `onTimeout` is called when tasks may have waited long enough. */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock;
    this.#onTimeout = onTimeout;
  }

  /** Adds tasks that are missing from the current endpoint tables. `nodes`: how many are connected. */
  add(tasks: TaskRecord[], view: StoreView, endpoints: Tables, nodes: number): void {
    this.#addReplaced(replacedOf(view, tasks), endpoints);
    const others = tasks.filter((task) => !this.keepsRunning(task));
    const redundant = new Set(redundantOf(view, others));
    const byDelay = Map.groupBy(others, (task) =>
      redundant.has(task) ? REDUNDANT_DELAY_MS : maxDelayMs(nodes),
    );
    for (const [delay, group] of byDelay) this.#addGroup(group, endpoints, delay, false);
  }

  /** Goes on holding the replaced tasks that the leader before this one may have held. */
  resume(view: StoreView, endpoints: Tables): void {
    this.#addReplaced(replacedOf(view, [...view.records()].filter(isLeaving)), endpoints);
  }

  /** Whether the task goes on even if its node begins a new session, and so gets all its tasks anew. */
  keepsRunning({ id, desiredState }: TaskRecord): boolean {
    return this.#replaced.get(id)?.desiredState === desiredState;
  }

  #addReplaced(tasks: TaskRecord[], endpoints: Tables): void {
    for (const task of tasks) this.#replaced.set(task.id, task);
    this.#addGroup(tasks, endpoints, REPLACED_DELAY_MS, true);
  }

  #addGroup(tasks: TaskRecord[], endpoints: Tables, delay: Millis, isReplaced: boolean): void {
    if (tasks.length === 0) return;
    const versions = new Map<string, number>();
    for (const { taskNetworks } of tasks) {
      for (const { networkId } of taskNetworks)
        versions.set(networkId, endpoints.table(networkId)?.version ?? 0);
    }
    const group: Group = { tasks, versions, until: elapsed(this.#clock) + delay, isReplaced };
    this.#groups.push(group);
    this.#checkAfter(delay, group);
  }

  #checkAfter(delay: Millis, group: Group): void {
    const timer = this.#clock.after(delay, () => {
      this.#timers.delete(timer);
      if (!this.#groups.includes(group)) return;
      this.#checkAfter(RECHECK_MS, group);
      this.#onTimeout();
    });
    this.#timers.add(timer);
  }

  /** Holds back a task that is to start while a task with one of its volumes is held; returns whether it does. */
  holdSuccessor(task: TaskRecord): boolean {
    const isHeld = this.#hasPredecessor(task);
    if (isHeld) this.#successors.push(task);
    return isHeld;
  }

  #hasPredecessor(task: TaskRecord): boolean {
    if (this.#groups.length === 0) return false;
    const volumes = writtenVolumes(task.spec.container?.mounts);
    // templates are expanded by the node
    const mayBeShared = (name: string) =>
      volumes.some((own) => own === name || own.includes("{{") || name.includes("{{"));
    const isPredecessor = ({ nodeId, spec }: TaskRecord) =>
      nodeId === task.nodeId && writtenVolumes(spec.container?.mounts).some(mayBeShared);
    return volumes.length > 0 && this.#groups.some(({ tasks }) => tasks.some(isPredecessor));
  }

  /**
   * Removes and returns the tasks that all nodes have removed from their load balancers, or that have waited long enough.
   * `onLate` gets the nodes that may still send them connections.
   */
  release(
    view: StoreView,
    sessions: ReadonlyMap<string, NodeSession>,
    onLate?: (nodeIds: string[]) => void,
  ): TaskRecord[] {
    if (this.#groups.length === 0) return [];
    const [now, nodes] = [elapsed(this.#clock), view.nodes()];
    const lacks = (node: Node, { versions, isReplaced }: Group): boolean => {
      const session = sessions.get(node.id);
      if (!session?.open) return isReplaced && isReady(node);
      return [...versions].some(([id, version]) => !session.tracker.hasApplied(id, version));
    };
    const released = this.#groups.filter(
      (group) => !nodes.some((node) => lacks(node, group) && now < deadlineOf(group, sessions.get(node.id))),
    );
    const late = nodes.filter((node) => released.some((group) => lacks(node, group)));
    if (late.length > 0) onLate?.(late.map(({ id }) => id));
    const tasks = released.flatMap((group) => group.tasks);
    for (const { id } of tasks) this.#replaced.delete(id);
    if (released.length > 0) this.#groups = this.#groups.filter((group) => !released.includes(group));
    const successors = this.#successors;
    this.#successors = [];
    return [...tasks, ...successors.filter((t) => !this.holdSuccessor(t))];
  }

  clear(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
    this.#replaced.clear();
    this.#groups = [];
    this.#successors = [];
  }
}
