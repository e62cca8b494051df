import { type Clock, elapsed, type Millis, type Timer } from "@creel/shared";
import { type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { writtenVolumes } from "@creel/shared/volume-mounts";
import { mayStillServe } from "../orchestration/loops/lost-tasks.ts";
import { SlotFinder } from "../orchestration/loops/slots.ts";
import { acceptsTraffic, isReady, type StoreView, type TaskRecord } from "../state/store/mod.ts";
import type { AssignmentTracker } from "./assignments.ts";
import type { Endpoints } from "./endpoints.ts";

/** Short, as the next task may have to wait for this one's end. The slowest of many nodes takes longer. */
const maxDelayMs = (nodes: number): Millis => Math.min(Math.max(2_000, 200 * nodes), 10_000);
/** While other replicas serve, waiting costs only time. By default, a node that stalls for longer is marked down. */
const REDUNDANT_DELAY_MS = 15_000;
/** A task whose replacement runs holds nothing up, so it also waits for nodes that reconnect. */
const REPLACED_DELAY_MS = 30_000;
/** Its longest wait, for a node that is slow but not stuck, or lost but running. */
const REPLACED_LIMIT_MS = 120_000;
/** A node is stuck if it takes longer than this to apply one message. */
const STUCK_MS = 60_000;
/** A node that is down but running still forwards connections by its old tables. It is waited for this long after it went down. */
const LOST_NODE_MS = 120_000;
/** The longest wait for such a node without a running replacement. After a minute, the restart loop would start that anyway. */
const REDUNDANT_LIMIT_MS = 50_000;
const RECHECK_MS = 5_000;

type Tables = Pick<Endpoints, "table">;

interface Group {
  tasks: TaskRecord[];
  /** The versions of the networks' endpoint tables from which the tasks are missing. */
  versions: Map<string, number>;
  /** When the user's own proxy has dropped them too. */
  notBefore: Millis;
  until: Millis;
  /** How far a slow or lost node can extend `until`. Without it, the tasks wait only for connected nodes. */
  limit: Millis | undefined;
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
function deadlineOf({ until, limit = until, isReplaced }: Group, session: NodeSession | undefined): Millis {
  if (!isReplaced || !session?.open) return until;
  const stuckAt = (session.applyingSince ?? Number.POSITIVE_INFINITY) + STUCK_MS;
  return Math.min(Math.max(until, stuckAt), limit);
}

/** Whether a task may be held for long. Not if it writes to a volume, whose next user may be waiting. */
function mayLinger(view: StoreView, { spec, nodeId }: TaskRecord): boolean {
  return writtenVolumes(spec.container?.mounts).length === 0 && isReady(view.node(nodeId));
}

const discoveryMs = (view: StoreView, { serviceId }: TaskRecord): Millis =>
  policyOf(view.service(serviceId)?.spec).discoveryMs;

/** The tasks that may linger, and whose services have another replica that serves. Members cannot stand in for each other. */
function redundantOf(view: StoreView, tasks: TaskRecord[]): TaskRecord[] {
  const candidates = tasks.filter((task) => !task.spec.members && mayLinger(view, task));
  return [...Map.groupBy(candidates, ({ serviceId }) => serviceId)].flatMap(([serviceId, own]) =>
    view.recordsOfService(serviceId).some(acceptsTraffic) ? own : [],
  );
}

/** The tasks that may linger or have to for the user's proxy, and in whose slots another task serves. */
function replacedOf(view: StoreView, tasks: TaskRecord[]): TaskRecord[] {
  const finder = new SlotFinder(view);
  return tasks.filter((task) => {
    const service = view.service(task.serviceId);
    const isProxied = discoveryMs(view, task) > 0 && isReady(view.node(task.nodeId));
    return (
      service && (isProxied || mayLinger(view, task)) && finder.slotOf(service, task).some(acceptsTraffic)
    );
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
    this.#addReplaced(replacedOf(view, tasks), view, endpoints);
    const others = tasks.filter((task) => !this.keepsRunning(task));
    const redundant = new Set(redundantOf(view, others));
    const urgent = others.filter((task) => !redundant.has(task));
    for (const [minDelay, group] of Map.groupBy(redundant, (task) => discoveryMs(view, task)))
      this.#addGroup(group, endpoints, REDUNDANT_DELAY_MS, REDUNDANT_LIMIT_MS, minDelay);
    this.#addGroup(urgent, endpoints, maxDelayMs(nodes));
  }

  /** Goes on holding the replaced tasks that the leader before this one may have held. */
  resume(view: StoreView, endpoints: Tables): void {
    this.#addReplaced(replacedOf(view, [...view.records()].filter(isLeaving)), view, endpoints);
  }

  /** Whether the task goes on even if its node begins a new session, and so gets all its tasks anew. */
  keepsRunning({ id, desiredState }: TaskRecord): boolean {
    return this.#replaced.get(id)?.desiredState === desiredState;
  }

  #addReplaced(tasks: TaskRecord[], view: StoreView, endpoints: Tables): void {
    for (const task of tasks) this.#replaced.set(task.id, task);
    for (const [minDelay, group] of Map.groupBy(tasks, (task) => discoveryMs(view, task)))
      this.#addGroup(group, endpoints, REPLACED_DELAY_MS, REPLACED_LIMIT_MS, minDelay);
  }

  #addGroup(tasks: TaskRecord[], endpoints: Tables, delay: Millis, maxDelay?: Millis, minDelay = 0): void {
    if (tasks.length === 0) return;
    const versions = new Map<string, number>();
    for (const { taskNetworks } of tasks) {
      for (const { networkId } of taskNetworks)
        versions.set(networkId, endpoints.table(networkId)?.version ?? 0);
    }
    const now = elapsed(this.#clock);
    const isReplaced = tasks.every((task) => this.keepsRunning(task));
    const group: Group = {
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
    const isLost = (node: Node): boolean =>
      mayStillServe(view, node.id) && Math.abs(this.#clock.now() - (node.status?.since ?? 0)) < LOST_NODE_MS;
    if (nodes.some(isLost)) for (const group of this.#groups) group.until = group.limit ?? group.until;
    const lacks = (node: Node, { versions, limit }: Group): boolean => {
      const session = sessions.get(node.id);
      const isExpected = isReady(node) || isLost(node) || node.status?.survivors !== undefined;
      if (!session?.open) return limit !== undefined && isExpected;
      return [...versions].some(([id, version]) => !session.tracker.hasApplied(id, version));
    };
    const released = this.#groups.filter(
      (group) =>
        now >= group.notBefore &&
        !nodes.some((node) => lacks(node, group) && now < deadlineOf(group, sessions.get(node.id))),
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
