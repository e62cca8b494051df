import { seededRandom } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import { type Action, Entry } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  type Availability,
  Cluster,
  type Node,
  NodeState,
  type Service,
  type ServiceSpec,
  type TaskListeners,
  TaskState,
  type TaskStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { expandTemplate } from "@creel/shared/task-template";
import { FEATURES } from "../../src/all-features.ts";
import { allLoops } from "../../src/leader/all-loops.ts";
import { containerSource } from "../../src/orchestration/loops/identity/containers.ts";
import type { NamedLoop } from "../../src/orchestration/loops/mod.ts";
import { loopContext, runLoops } from "../../src/orchestration/loops/mod.ts";
import { withRequiredPorts } from "../../src/orchestration/loops/readiness/readiness.ts";
import {
  awaitsPorts,
  type ChangeSet,
  fullChange,
  isEmpty,
  isFinished,
  isWanted,
  mergeChanges,
  noChange,
  Store,
  type StoreView,
  type TaskRecord,
} from "../../src/state/store/mod.ts";
import { aNode, aService, putNode, putService } from "./specs.ts";

const S = TaskState;
const PATH: TaskState[] = [
  S.TASK_STATE_ASSIGNED,
  S.TASK_STATE_ACCEPTED,
  S.TASK_STATE_PREPARING,
  S.TASK_STATE_READY,
  S.TASK_STATE_STARTING,
  S.TASK_STATE_RUNNING,
];

/** The store, all loops and simulated agents with a virtual clock that only `run` advances. */
export class Sim {
  readonly store = new Store();
  readonly random: ReturnType<typeof seededRandom>;
  now = 1_700_000_000_000;
  /** Nodes whose agents have stopped. */
  readonly dead = new Set<string>();
  /** Images whose tasks fail, with the state in which they do. */
  readonly broken = new Map<string, TaskState>();
  /** The error with which the containers of `brokenNodes` fail to start. */
  startError = "no such device";
  /** Nodes on which tasks fail, with the state in which they do. */
  readonly brokenNodes = new Map<string, TaskState>();
  /** Images whose tasks complete as soon as they run. */
  readonly short = new Set<string>();
  /** Tasks that get no further until they are stopped. */
  readonly stalled = new Set<string>();
  /** Tasks that go on running when they are told to stop. */
  readonly lingering = new Set<string>();
  readonly refusals: string[] = [];
  /** Called after each applied entry. */
  onApply: (view: StoreView, changed: ChangeSet) => void = () => {};
  /** Share of rounds whose actions are partly lost, as after a change of the leader. */
  lossRate = 0;
  private readonly newLoops: () => NamedLoop[];
  private loops: NamedLoop[];
  private pending: ChangeSet = fullChange(0, this.now);
  private wakeAt: number | undefined;
  private index = 0;

  constructor(seed = 1, newLoops = () => allLoops(FEATURES)) {
    this.newLoops = newLoops;
    this.loops = newLoops();
    this.random = seededRandom(seed);
  }

  get view(): StoreView {
    return this.store.view();
  }

  apply(...actions: Action[]): ChangeSet {
    const entry = Entry.decode(Entry.encode({ time: this.now, actions }).finish());
    const changed = this.store.apply(entry, ++this.index);
    for (const r of changed.refusals) this.refusals.push(`${r.code} ${JSON.stringify(r.params)}`);
    this.pending = mergeChanges(this.pending, changed);
    this.onApply(this.view, changed);
    return changed;
  }

  /** Creates the cluster object, which most tests do not need. */
  cluster(taskHistoryLimit = 5): void {
    this.apply({
      kind: {
        $case: "putCluster",
        value: {
          cluster: Cluster.fromPartial({ id: "c", featureLevel: FEATURE_LEVEL, spec: { taskHistoryLimit } }),
          ifVersion: 0,
        },
      },
    });
  }

  nodes(...ids: string[]): void {
    for (const id of ids) this.apply(putNode(aNode(id)));
  }

  service(id: string, spec: ServiceSpec): Service {
    const known = this.view.service(id);
    this.apply(putService({ ...(known ?? aService(id, spec)), spec, previousSpec: known?.spec }));
    return this.view.service(id)!;
  }

  setNode(id: string, state: Node["status"], description?: Node["description"]): void {
    this.apply({
      kind: {
        $case: "setNodeStatus",
        value: { nodeId: id, status: state, description, dataPathAddr: "" },
      },
    });
  }

  /** Lets the leader ask every node about its tasks. */
  giveProxies(): void {
    for (const { id, status, description } of this.view.nodes())
      this.setNode(id, status, { ...description!, featureLevel: FEATURE_LEVEL, port: 2377, proxyKey: id });
  }

  kill(id: string): void {
    this.dead.add(id);
    this.setNode(id, {
      state: NodeState.NODE_STATE_DOWN,
      message: "heartbeat failure",
      addr: "",
      since: this.now,
    });
  }

  revive(id: string): void {
    this.dead.delete(id);
    this.setNode(id, { state: NodeState.NODE_STATE_READY, message: "", addr: "10.9.0.1", since: this.now });
  }

  labels(id: string, labels: Record<string, string>): void {
    const node = this.view.node(id)!;
    this.apply(putNode({ ...node, spec: { ...node.spec!, labels } }));
  }

  availability(id: string, availability: Availability): void {
    const node = this.view.node(id)!;
    this.apply(putNode({ ...node, spec: { ...node.spec!, availability } }));
  }

  /** Lets a running task fail, or complete with exit code 0. */
  fail(taskId: string, exitCode = 1): void {
    const task = this.view.task(taskId)!;
    const status = {
      ...task.status!,
      state: exitCode === 0 ? S.TASK_STATE_COMPLETE : S.TASK_STATE_FAILED,
      err: exitCode === 0 ? "" : `task: non-zero exit (${exitCode})`,
      exitCode,
    };
    this.apply({
      kind: { $case: "statusBatch", value: { nodeId: task.nodeId, updates: [{ taskId, status }] } },
    });
  }

  /** Runs the loops until they have nothing to do. */
  settle(): void {
    for (let round = 0; round < 50; round++) {
      if (isEmpty(this.pending) && !(this.wakeAt !== undefined && this.wakeAt <= this.now)) return;
      const changed = this.pending;
      this.pending = noChange(this.index, this.now);
      const context = loopContext(this.now, this.random);
      const { actions, wakeAt } = runLoops(this.loops, this.view, changed, context);
      this.wakeAt = wakeAt;
      if (actions.length === 0) continue;
      if (this.random.next() >= this.lossRate) {
        this.apply(...actions);
        continue;
      }
      this.apply(...actions.slice(0, Math.floor(this.random.next() * actions.length)));
      this.changeLeader();
    }
    throw new Error("the loops do not settle");
  }

  /** Starts the loops again with empty caches. */
  changeLeader(): void {
    this.loops = this.newLoops();
    this.pending = fullChange(this.index, this.now);
  }

  /** Runs agents and loops for `ms`, in steps of at most `step`. */
  run(ms: number, step = 500): void {
    const end = this.now + ms;
    this.settle();
    while (this.now < end) {
      this.now = Math.min(end, this.now + step, this.wakeAt ?? end);
      this.agents();
      this.settle();
    }
  }

  live(serviceId: string): TaskRecord[] {
    return this.view
      .recordsOfService(serviceId)
      .filter((t) => isWanted(t) && t.state === S.TASK_STATE_RUNNING);
  }

  perNode(serviceId: string): Record<string, number> {
    const counts: Record<string, number> = {};
    for (const task of this.live(serviceId)) counts[task.nodeId] = (counts[task.nodeId] ?? 0) + 1;
    return counts;
  }

  private agents() {
    for (const { id } of this.view.nodes()) {
      if (this.dead.has(id)) continue;
      const updates = this.view.recordsOnNode(id).flatMap((task) => {
        const status = this.advance(task);
        return status ? [{ taskId: task.id, status }] : [];
      });
      if (updates.length > 0) this.storeStatuses(id, updates);
    }
  }

  /** Stores a node's statuses as the dispatcher does. */
  storeStatuses(nodeId: string, reported: { taskId: string; status: TaskStatus }[]): void {
    const updates = withRequiredPorts(this.view, reported, this.now);
    this.apply({ kind: { $case: "statusBatch", value: { nodeId, updates } } });
  }

  /** Where a task listens when it has started. Undefined if its node does not report that. */
  protected listenersAtStart(_task: TaskRecord): TaskListeners | undefined {
    return undefined;
  }

  /** Like a node's agent, reports the volumes that the task creates. */
  private createVolumes(task: TaskRecord) {
    const node = this.view.node(task.nodeId);
    if (!node?.description) return;
    const context = { task: task.toTask(), nodeId: node.id, node: node.description };
    const names = (task.spec.container?.mounts ?? [])
      .filter((m) => m.type === "volume")
      .map((m) => expandTemplate(m.source, context, "source"));
    this.setVolumes(node.id, [...new Set([...node.description.volumes, ...names])]);
  }

  /** The node has exactly these volumes; those that it did not have are created now. */
  setVolumes(id: string, volumes: string[]): void {
    const { description, status } = this.view.node(id)!;
    const { volumes: before, volumesCreatedAt: times } = description!;
    if (volumes.join() === before.join()) return;
    const volumesCreatedAt = volumes.map(
      (name) => times[before.indexOf(name)] ?? Math.floor(this.now / 1000),
    );
    this.setNode(id, status, { ...description!, volumes, volumesCreatedAt });
  }

  protected advance(task: TaskRecord): TaskStatus | undefined {
    if (isFinished(task) || task.state < S.TASK_STATE_ASSIGNED) return undefined;
    const status = { ...task.toTask().status!, timestamp: this.now, message: "" };
    if (this.lingering.has(task.id)) return undefined;
    if (!isWanted(task)) return { ...status, state: S.TASK_STATE_SHUTDOWN };
    if (this.stalled.has(task.id) || awaitsPorts(task)) return undefined;
    const image = task.spec.container?.image ?? "";
    if (task.state === S.TASK_STATE_RUNNING && this.short.has(image))
      return { ...status, state: S.TASK_STATE_COMPLETE };
    const next = PATH[PATH.indexOf(task.state) + 1];
    if (next === undefined || next > task.desiredState) return undefined;
    const breaksAt = this.brokenNodes.get(task.nodeId) ?? this.broken.get(image);
    if (breaksAt === undefined || breaksAt > next) {
      if (next === S.TASK_STATE_RUNNING)
        return { ...status, state: next, listeners: this.listenersAtStart(task) ?? status.listeners };
      if (next !== S.TASK_STATE_READY) return { ...status, state: next };
      this.createVolumes(task);
      const source = containerSource(this.view, task);
      return {
        ...status,
        state: next,
        containerId: source?.nodeId === task.nodeId ? source.containerId : `c-${task.id}`,
      };
    }
    if (breaksAt < S.TASK_STATE_STARTING)
      return { ...status, state: S.TASK_STATE_REJECTED, err: `No such image: ${image}` };
    return this.brokenNodes.has(task.nodeId)
      ? { ...status, state: S.TASK_STATE_FAILED, message: "starting", err: this.startError }
      : { ...status, state: S.TASK_STATE_FAILED, err: "task: non-zero exit (1)", exitCode: 1 };
  }
}
