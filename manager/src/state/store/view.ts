import { CreelError, type Millis } from "@creel/shared";
import type { StoredObject } from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  Cluster,
  type Config,
  type Network,
  type Node,
  type Secret,
  type Service,
  type Task,
  type TaskState,
  type VolumeRecord,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Kind, Objects, Stored, WithMeta } from "@creel/shared/kind";
import { recordingTables } from "./access-keys.ts";
import type { HandleIndexView } from "./handle-index.ts";
import { objectsIn } from "./kinds.ts";
import { stackOf } from "./service-state.ts";
import { type Tables, WAITING } from "./tables.ts";
import type { TaskRecord } from "./task-row.ts";

const NO_CLUSTER: Cluster = Object.freeze(Cluster.fromPartial({}));

/**
 * The cluster's state at one log index; it never changes. Returned objects belong to the store and must not be
 * modified; all except tasks are frozen.
 */
export class StoreView {
  readonly index: number;
  /** Time of the last entry. */
  readonly time: Millis;
  private readonly tables: ReturnType<Tables["views"]>;

  constructor(tables: Tables, index: number, time: Millis) {
    this.tables = tables.views();
    this.index = index;
    this.time = time;
  }

  /** The same state, in a view that adds the keys of what is read from it to `reads`. */
  recording(reads: Set<string>): StoreView {
    return Object.create(this, { tables: { value: recordingTables(this.tables, reads) } });
  }

  /** The cluster object; its id is empty before the cluster is created. */
  cluster(): Cluster {
    return this.tables.cluster ?? NO_CLUSTER;
  }

  nodes(): Node[] {
    return this.tables.nodes.list();
  }
  node(id: string): Node | undefined {
    return this.tables.nodes.get(id);
  }
  requireNode(id: string): Node {
    const node = this.node(id);
    if (!node) throw new CreelError("no_such_node", { id });
    return node;
  }
  nodeOfMember(raftId: number): Node | undefined {
    return this.nodes().find(({ manager }) => manager?.raftId === raftId);
  }

  services(): Service[] {
    return this.tables.services.list();
  }
  service(id: string): Service | undefined {
    return this.tables.services.get(id);
  }
  serviceByName(name: string): Service | undefined {
    return this.tables.services.named(name);
  }
  servicesOfStack(stack: string | undefined): Service[] {
    return this.services().filter((service) => stackOf(service) === stack);
  }

  networks(): Network[] {
    return this.tables.networks.list();
  }
  network(id: string): Network | undefined {
    return this.tables.networks.get(id);
  }
  networkByName(name: string): Network | undefined {
    return this.tables.networks.named(name);
  }
  /** The network of the routing mesh. */
  ingressNetwork(): Network | undefined {
    return this.tables.networks.find((n) => n.spec?.ingress === true);
  }

  secrets(): Secret[] {
    return this.tables.secrets.list();
  }
  secret(id: string): Secret | undefined {
    return this.tables.secrets.get(id);
  }
  secretByName(name: string): Secret | undefined {
    return this.tables.secrets.named(name);
  }

  configs(): Config[] {
    return this.tables.configs.list();
  }
  config(id: string): Config | undefined {
    return this.tables.configs.get(id);
  }
  configByName(name: string): Config | undefined {
    return this.tables.configs.named(name);
  }

  volumes(): VolumeRecord[] {
    return this.tables.volumes.list();
  }
  volume(name: string): VolumeRecord | undefined {
    return this.tables.volumes.get(name);
  }

  /** The objects of a kind that `defineKind` has made. */
  of<T extends Stored>(kind: Kind<T>): Objects<T> {
    return objectsIn(kind, this.tables.kinds.get(kind.name));
  }
  list<T extends Stored>(kind: Kind<T>): WithMeta<T>[] {
    return this.of(kind).list();
  }
  /** The objects of all those kinds, as they are stored. */
  storedObjects(): StoredObject[] {
    return [...this.tables.kinds.values()].flatMap((table) => [...table]);
  }

  task(id: string): Task | undefined {
    return this.tables.tasks.get(id)?.toTask();
  }
  tasks(): Task[] {
    return [...this.records()].map((t) => t.toTask());
  }
  tasksOfService(serviceId: string): Task[] {
    return this.recordsOfService(serviceId).map((t) => t.toTask());
  }

  /** The stored task; cheaper than {@link task}. */
  record(id: string): TaskRecord | undefined {
    return this.tables.tasks.get(id);
  }
  records(): Iterable<TaskRecord> {
    return this.tables.tasks;
  }
  recordsOfService(serviceId: string): TaskRecord[] {
    return this.resolve(this.tables.byService, serviceId);
  }
  recordsOnNode(nodeId: string): TaskRecord[] {
    return this.resolve(this.tables.byNode, nodeId);
  }
  recordsInState(state: TaskState): TaskRecord[] {
    return this.resolve(this.tables.byState, String(state));
  }
  /** Tasks that wait to be started: desired state READY. */
  recordsWaiting(): TaskRecord[] {
    return this.resolve(this.tables.waiting, WAITING);
  }
  /** The number of the service's tasks, including finished ones. */
  countOfService(serviceId: string): number {
    return this.tables.byService(serviceId).length;
  }
  countInState(state: TaskState): number {
    return this.tables.byState(String(state)).length;
  }

  private resolve(index: HandleIndexView, key: string): TaskRecord[] {
    const handles = index(key);
    const found = new Array<TaskRecord>(handles.length);
    for (let i = 0; i < found.length; i++) found[i] = this.tables.tasks.at(handles.at(i)!)!;
    return found;
  }
}

/** Caches a function's result for each view. */
export function perView<T>(compute: (view: StoreView) => T): (view: StoreView) => T {
  const cache = new WeakMap<StoreView, T>();
  return (view) => cache.getOrInsertComputed(view, compute);
}
