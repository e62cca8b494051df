import { type Clock, elapsed, type Millis, type Timer } from "@creel/shared";
import { type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { dataMounts, sharedData } from "@creel/shared/mount-kinds";
import { policyOf } from "@creel/shared/policy";
import { tasksInSlot } from "../orchestration/loops/slots.ts";
import { mayStillServe } from "../state/node-condition.ts";
import { acceptsTraffic, isDown, isReady, type StoreView, type TaskRecord } from "../state/store/mod.ts";
import type { AssignmentTracker } from "./assignments.ts";
import type { Endpoints } from "./endpoints.ts";

/** Drain timeout for a task that may block its successor. It is short, but grows with the number of nodes to wait for. */
const maxDelayMs = (nodes: number): Millis => Math.min(Math.max(2_000, 200 * nodes), URGENT_LIMIT_MS);
const URGENT_LIMIT_MS = 10_000;
/** Drain timeout while other replicas serve. By default, a node that stalls for longer is marked down. */
const REDUNDANT_DELAY_MS = 15_000;
/** Drain timeout for a task whose replacement is running. It blocks nothing, so it also waits for reconnecting nodes. */
const REPLACED_DELAY_MS = 30_000;
/** Upper limit for a replaced task, if a node is slow but not stuck, or lost but still running. */
const REPLACED_LIMIT_MS = 120_000;
/** A node is stuck if it takes longer than this to apply one message. */
const STUCK_MS = 60_000;
/** A node that is down but running still forwards connections by its old tables. It is waited for this long after it went down. */
const LOST_NODE_MS = 120_000;
/** Upper limit without a running replacement. After a minute, the restart loop would start the replacement anyway. */
const REDUNDANT_LIMIT_MS = 50_000;
const RECHECK_MS = 5_000;

type Tables = Pick<Endpoints, "table">;

interface DrainGroup {
  tasks: TaskRecord[];
  /** For each network, the endpoint table version that no longer contains the tasks. */
  versions: Map<string, number>;
  /** The earliest release time, which gives a user's own proxy time to drop the tasks too. */
  notBefore: Millis;
  until: Millis;
  /** How far a slow or lost node can extend `until`. Without it, the tasks wait only for connected nodes. */
  limit: Millis | undefined;
  isReplaced: boolean;
}

/** A group's `until`, `limit` and `notBefore`, from now. */
interface DrainTiming {
  delay: Millis;
  maxDelay?: Millis;
  minDelay?: Millis;
  isReplaced?: boolean;
}

/** The part of a session that draining reads. */
interface NodeSession {
  open: boolean;
  applyingSince: Millis | undefined;
  tracker: Pick<AssignmentTracker, "hasApplied">;
}

/** Whether the change stops a task that was receiving connections. */
export function startsDraining(before: TaskRecord, after: TaskRecord): boolean {
  return before.desiredState === TaskState.TASK_STATE_RUNNING && isLeaving(after);
}

function isLeaving({ state, desiredState, taskNetworks }: TaskRecord): boolean {
  return (
    state === TaskState.TASK_STATE_RUNNING &&
    taskNetworks.length > 0 &&
    desiredState > TaskState.TASK_STATE_RUNNING
  );
}

function isAboutToStart({ state, desiredState }: TaskRecord): boolean {
  return desiredState === TaskState.TASK_STATE_RUNNING && state < TaskState.TASK_STATE_STARTING;
}

/** The deadline until which the group waits for this session's node. */
function deadlineOf(
  { until, limit = until, isReplaced }: DrainGroup,
  session: NodeSession | undefined,
): Millis {
  if (!isReplaced || !session?.open) return until;
  const stuckAt = (session.applyingSince ?? Number.POSITIVE_INFINITY) + STUCK_MS;
  return Math.min(Math.max(until, stuckAt), limit);
}

/** Whether a task may drain for long. A task that writes data may not, since the data's next user may be waiting. */
function mayLinger(view: StoreView, { spec, nodeId }: TaskRecord): boolean {
  return dataMounts(spec.container?.mounts).length === 0 && isReady(view.node(nodeId));
}

const discoveryMs = (view: StoreView, { serviceId }: TaskRecord): Millis =>
  policyOf(view.service(serviceId)?.spec).discoveryMs;

/** The tasks that may linger, and whose services have another replica that serves. Members cannot stand in for each other. */
function redundantTasks(view: StoreView, tasks: TaskRecord[]): TaskRecord[] {
  const candidates = tasks.filter((task) => !task.spec.members && mayLinger(view, task));
  return [...Map.groupBy(candidates, ({ serviceId }) => serviceId)].flatMap(([serviceId, own]) =>
    view.recordsOfService(serviceId).some(acceptsTraffic) ? own : [],
  );
}

/** Tasks whose slot has another serving task, and that may linger or must do so for a user's own proxy. */
function replacedTasks(view: StoreView, tasks: TaskRecord[]): TaskRecord[] {
  return tasks.filter((task) => {
    const service = view.service(task.serviceId);
    const isProxied = discoveryMs(view, task) > 0 && isReady(view.node(task.nodeId));
    return (
      service && (isProxied || mayLinger(view, task)) && tasksInSlot(view, service, task).some(acceptsTraffic)
    );
  });
}

/**
 * Connection draining: delays a task's stop until no node sends it new connections. The next users of its volumes are delayed
 * with it, because a node lets all tasks that it believes should run share a volume.
 */
export class DrainingTasks {
  readonly #clock: Clock;
  readonly #onTimeout: () => void;
  readonly #timers = new Set<Timer>();
  readonly #held = new Map<string, TaskRecord>();
  #groups: DrainGroup[] = [];
  #successors = new Map<string, TaskRecord>();

  /** `onTimeout` is called when tasks may have waited long enough. */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock;
    this.#onTimeout = onTimeout;
  }

  /** Starts draining tasks that were just removed from the endpoint tables. `nodes` is the number of connected nodes. */
  add(tasks: TaskRecord[], view: StoreView, endpoints: Tables, nodes: number): void {
    const urgent = this.#addLingering(tasks, view, endpoints, REDUNDANT_DELAY_MS);
    this.#addGroup(urgent, endpoints, { delay: maxDelayMs(nodes) });
  }

  /**
   * Drains all leaving tasks again, since the previous leader may not have finished. No node is connected yet, and none that has
   * failed with that leader is marked down, so even urgent tasks wait for the nodes' sessions.
   */
  resume(view: StoreView, endpoints: Tables): void {
    const leaving = [...view.records()].filter((task) => isLeaving(task) && !isDown(view.node(task.nodeId)));
    const urgent = this.#addLingering(leaving, view, endpoints, REPLACED_DELAY_MS);
    this.#addGroup(urgent, endpoints, { delay: URGENT_LIMIT_MS, maxDelay: URGENT_LIMIT_MS });
  }

  /** Whether any task is draining. */
  get isWaiting(): boolean {
    return this.#groups.length > 0;
  }

  /** Whether the task must keep running even if its node reconnects and receives a full set of assignments. */
  keepsRunning({ id, desiredState }: TaskRecord): boolean {
    return this.#held.get(id)?.desiredState === desiredState;
  }

  /** The desired state that the task's node may know. `isRunning`: the node has not begun to stop it, which is never revoked. */
  desiredState(task: TaskRecord, isRunning: boolean): TaskState {
    if (isRunning && this.keepsRunning(task)) return TaskState.TASK_STATE_RUNNING;
    return this.holdSuccessor(task) ? TaskState.TASK_STATE_READY : task.desiredState;
  }

  /** Drains the tasks that are replaced or redundant, and returns the others. */
  #addLingering(
    tasks: TaskRecord[],
    view: StoreView,
    endpoints: Tables,
    redundantDelay: Millis,
  ): TaskRecord[] {
    const replaced = new Set(replacedTasks(view, tasks));
    const others = tasks.filter((task) => !replaced.has(task));
    const redundant = new Set(redundantTasks(view, others));
    for (const [lingering, timing] of [
      [replaced, { delay: REPLACED_DELAY_MS, maxDelay: REPLACED_LIMIT_MS, isReplaced: true }],
      [redundant, { delay: redundantDelay, maxDelay: REDUNDANT_LIMIT_MS }],
    ] as const)
      for (const [minDelay, group] of Map.groupBy(lingering, (task) => discoveryMs(view, task)))
        this.#addGroup(group, endpoints, { ...timing, minDelay });
    for (const task of tasks) if (!isDown(view.node(task.nodeId))) this.#held.set(task.id, task);
    return others.filter((task) => !redundant.has(task));
  }

  #addGroup(tasks: TaskRecord[], endpoints: Tables, timing: DrainTiming): void {
    const { delay, maxDelay, minDelay = 0, isReplaced = false } = timing;
    if (tasks.length === 0) return;
    const versions = new Map<string, number>();
    for (const { taskNetworks } of tasks) {
      for (const { networkId } of taskNetworks)
        versions.set(networkId, endpoints.table(networkId)?.version ?? 0);
    }
    const now = elapsed(this.#clock);
    const group: DrainGroup = {
      tasks,
      versions,
      notBefore: now + minDelay,
      until: now + delay,
      limit: maxDelay && now + maxDelay,
      isReplaced,
    };
    this.#groups.push(group);
    this.#checkAfter(minDelay || delay, group);
  }

  #checkAfter(delay: Millis, group: DrainGroup): void {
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
    const isHeld = isAboutToStart(task) && this.#hasPredecessor(task);
    if (isHeld) this.#successors.set(task.id, task);
    return isHeld;
  }

  #hasPredecessor(task: TaskRecord): boolean {
    if (this.#groups.length === 0) return false;
    const own = dataMounts(task.spec.container?.mounts);
    // templates are expanded by the node
    const mayShare = (others: Mount[]) =>
      sharedData(own, others).length > 0 ||
      (others.length > 0 && [...own, ...others].some(({ source }) => source.includes("{{")));
    const isPredecessor = ({ nodeId, spec }: TaskRecord) =>
      nodeId === task.nodeId && mayShare(dataMounts(spec.container?.mounts));
    return own.length > 0 && this.#groups.some(({ tasks }) => tasks.some(isPredecessor));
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
    const isLost = (node: Node): boolean =>
      mayStillServe(view, node.id) && Math.abs(this.#clock.now() - (node.status?.since ?? 0)) < LOST_NODE_MS;
    if (nodes.some(isLost)) for (const group of this.#groups) group.until = group.limit ?? group.until;
    const isBehind = (node: Node, { versions, limit }: DrainGroup): boolean => {
      const session = sessions.get(node.id);
      const isExpected = isReady(node) || isLost(node) || node.status?.survivors !== undefined;
      if (!session?.open) return limit !== undefined && isExpected;
      return [...versions].some(([id, version]) => !session.tracker.hasApplied(id, version));
    };
    const released = this.#groups.filter(
      (group) =>
        now >= group.notBefore &&
        !nodes.some((node) => isBehind(node, group) && now < deadlineOf(group, sessions.get(node.id))),
    );
    const late = nodes.filter((node) => released.some((group) => isBehind(node, group)));
    if (late.length > 0) onLate?.(late.map(({ id }) => id));
    const tasks = released.flatMap((group) => group.tasks);
    for (const { id } of tasks) this.#held.delete(id);
    if (released.length > 0) this.#groups = this.#groups.filter((group) => !released.includes(group));
    const successors = [...this.#successors.values()];
    this.#successors.clear();
    return [...tasks, ...successors.filter((t) => !this.holdSuccessor(t))];
  }

  clear(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
    this.#held.clear();
    this.#groups = [];
    this.#successors.clear();
  }
}
