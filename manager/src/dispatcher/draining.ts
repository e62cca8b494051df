import type { Clock, Millis, Timer } from "@creel/shared";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { writtenVolumes } from "@creel/shared/volume-mounts";
import type { TaskRecord } from "../store/mod.ts";
import type { AssignmentTracker } from "./assignments.ts";
import type { Endpoints } from "./endpoints.ts";

/** A node that has not removed the endpoints by then is not waited for: it may be lost. The slowest of many nodes takes longer. */
const maxDelayMs = (nodes: number): Millis => Math.min(Math.max(2_000, 200 * nodes), 10_000);

interface Group {
  tasks: TaskRecord[];
  /** The versions of the networks' endpoint tables from which the tasks are missing. */
  versions: Map<string, number>;
  until: Millis;
}

/** What matters of a node's session. */
interface NodeSession {
  open: boolean;
  tracker: Pick<AssignmentTracker, "hasApplied" | "nodeId">;
}

/** Whether the change stops a task that has got connections until now. */
export function isDrained(before: TaskRecord, after: TaskRecord): boolean {
  return (
    after.state === TaskState.TASK_STATE_RUNNING &&
    after.taskNetworks.length > 0 &&
    before.desiredState === TaskState.TASK_STATE_RUNNING &&
    after.desiredState > TaskState.TASK_STATE_RUNNING
  );
}

/**
 * Tasks whose nodes learn that they are to stop only when no other node sends them new connections. The next users of their
 * volumes are held back with them: a node lets tasks that it believes to be wanted share a volume.
 */
export class DrainingTasks {
  readonly #clock: Clock;
  readonly #onTimeout: () => void;
  readonly #timers = new Set<Timer>();
  #groups: Group[] = [];
  #successors: TaskRecord[] = [];

  /** `onTimeout` is called when tasks have waited long enough. */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock;
    this.#onTimeout = onTimeout;
  }

  /** Adds tasks that are missing from the current endpoint tables. `nodes`: how many are connected. */
  add(tasks: TaskRecord[], endpoints: Pick<Endpoints, "table">, nodes: number): void {
    const versions = new Map<string, number>();
    for (const { taskNetworks } of tasks) {
      for (const { networkId } of taskNetworks)
        versions.set(networkId, endpoints.table(networkId)?.version ?? 0);
    }
    this.#groups.push({ tasks, versions, until: this.#clock.now() + maxDelayMs(nodes) });
    const timer = this.#clock.after(maxDelayMs(nodes), () => {
      this.#timers.delete(timer);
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
  release(sessions: Iterable<NodeSession>, onLate?: (nodeIds: string[]) => void): TaskRecord[] {
    if (this.#groups.length === 0) return [];
    const trackers = [...sessions].filter(({ open }) => open).map(({ tracker }) => tracker);
    const now = this.#clock.now();
    const lacks = (tracker: NodeSession["tracker"], { versions }: Group) =>
      [...versions].some(([id, version]) => !tracker.hasApplied(id, version));
    const released = this.#groups.filter(
      (group) => group.until <= now || !trackers.some((tracker) => lacks(tracker, group)),
    );
    const late = trackers.filter((tracker) => released.some((group) => lacks(tracker, group)));
    if (late.length > 0) onLate?.(late.map(({ nodeId }) => nodeId));
    if (released.length > 0) this.#groups = this.#groups.filter((group) => !released.includes(group));
    const successors = this.#successors;
    this.#successors = [];
    return [...released.flatMap(({ tasks }) => tasks), ...successors.filter((t) => !this.holdSuccessor(t))];
  }

  clear(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
    this.#groups = [];
    this.#successors = [];
  }
}
