import type { ErrorCode, Millis } from "@creel/shared";
import type { StoredObject } from "@creel/shared/gen/cluster/v1/actions.ts";
import type {
  Cause,
  Cluster,
  Config,
  Meta,
  Network,
  Node,
  Secret,
  Service,
  VolumeRecord,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Change, type ChangeSet, noteChange, type Refusal } from "./changes.ts";
import type { Tables } from "./tables.ts";
import type { TaskRecord, TaskRow } from "./task-row.ts";

/** Why an action, or an item of it, was refused; undefined if it was applied. */
export type Outcome = { code: ErrorCode; params: Record<string, string | number> } | undefined;

export function deny(code: ErrorCode, params: Record<string, string | number> = {}): Outcome {
  return { code, params };
}

/** Applies one log entry: all writes go through it, and it records the changes. */
export class Transaction {
  readonly index: number;
  readonly time: Millis;
  readonly tables: Tables;
  /** Position of the current action. */
  action = 0;
  private readonly from: number;
  private clusterChanged = false;
  private readonly nodes = new Map<string, Change<Node>>();
  private readonly services = new Map<string, Change<Service>>();
  private readonly networks = new Map<string, Change<Network>>();
  private readonly secrets = new Map<string, Change<Secret>>();
  private readonly configs = new Map<string, Change<Config>>();
  private readonly volumes = new Map<string, Change<VolumeRecord>>();
  private readonly objects = new Map<string, Change<StoredObject>>();
  private readonly tasks = new Map<string, Change<TaskRecord>>();
  private readonly refusals: Refusal[] = [];

  constructor(tables: Tables, from: number, index: number, time: Millis) {
    this.tables = tables;
    this.from = from;
    this.index = index;
    this.time = time;
  }

  /** Records a refusal of the action, or of the item at that position in its list. */
  record(outcome: Outcome, item = -1): void {
    if (outcome) this.refusals.push({ action: this.action, item, ...outcome });
  }

  /** The cause with the entry's time, as tasks store it. */
  cause(cause: Cause | undefined): Cause | undefined {
    return cause && Object.freeze({ ...cause, at: this.time });
  }

  setCluster(cluster: Cluster): void {
    this.tables.cluster = cluster;
    this.clusterChanged = true;
  }

  putNode(node: Node): void {
    noteChange(this.nodes, node.id, this.tables.nodes.get(node.id), node);
    this.tables.nodes.put(node);
  }
  removeNode(id: string): void {
    noteChange(this.nodes, id, this.tables.nodes.get(id), undefined);
    this.tables.nodes.remove(id);
  }

  putService(service: Service): void {
    noteChange(this.services, service.id, this.tables.services.get(service.id), service);
    this.tables.services.put(service);
  }
  removeService(id: string): void {
    noteChange(this.services, id, this.tables.services.get(id), undefined);
    this.tables.services.remove(id);
  }

  putNetwork(network: Network): void {
    noteChange(this.networks, network.id, this.tables.networks.get(network.id), network);
    this.tables.networks.put(network);
  }
  removeNetwork(id: string): void {
    noteChange(this.networks, id, this.tables.networks.get(id), undefined);
    this.tables.networks.remove(id);
  }

  putSecret(secret: Secret): void {
    noteChange(this.secrets, secret.id, this.tables.secrets.get(secret.id), secret);
    this.tables.secrets.put(secret);
  }
  removeSecret(id: string): void {
    noteChange(this.secrets, id, this.tables.secrets.get(id), undefined);
    this.tables.secrets.remove(id);
  }

  putConfig(config: Config): void {
    noteChange(this.configs, config.id, this.tables.configs.get(config.id), config);
    this.tables.configs.put(config);
  }
  removeConfig(id: string): void {
    noteChange(this.configs, id, this.tables.configs.get(id), undefined);
    this.tables.configs.remove(id);
  }

  putVolume(volume: VolumeRecord): void {
    noteChange(this.volumes, volume.id, this.tables.volumes.get(volume.id), volume);
    this.tables.volumes.put(volume);
  }
  removeVolume(name: string): void {
    noteChange(this.volumes, name, this.tables.volumes.get(name), undefined);
    this.tables.volumes.remove(name);
  }

  /** Stores the object, or removes it. */
  setObject(kind: string, id: string, object: StoredObject | undefined): void {
    const table = this.tables.tableOf(kind);
    noteChange(this.objects, `${kind}/${id}`, table.get(id), object);
    if (object) table.put(object);
    else table.remove(id);
  }

  /** Stores a new row; the caller must not change it afterwards. */
  putTask(row: TaskRow): void {
    row.version = this.index;
    row.updatedAt = this.time;
    this.replaceTask(row);
  }
  /** Like `putTask`, but keeps the row's version and update time. */
  replaceTask(row: TaskRow): void {
    const before = this.tables.putTask(row);
    noteChange(this.tasks, row.id, before, row);
  }
  removeTask(id: string): void {
    const before = this.tables.removeTask(id);
    if (before) noteChange(this.tasks, id, before, undefined);
  }

  changeSet(): ChangeSet {
    return {
      from: this.from,
      index: this.index,
      time: this.time,
      full: false,
      cluster: this.clusterChanged,
      nodes: this.nodes,
      services: this.services,
      networks: this.networks,
      secrets: this.secrets,
      configs: this.configs,
      volumes: this.volumes,
      objects: this.objects,
      tasks: this.tasks,
      refusals: this.refusals,
    };
  }
}

/** The object's `meta` after this entry. */
export function metaOf(tx: Transaction, known: { meta: Meta | undefined } | undefined): Meta {
  return {
    version: tx.index,
    createdAt: known?.meta?.createdAt ?? tx.time,
    updatedAt: tx.time,
  };
}

/** Whether the object still has the version on which the change is based; 0 matches any version. */
export function versionMatches(known: { meta: Meta | undefined } | undefined, ifVersion: number): boolean {
  return ifVersion === 0 || known?.meta?.version === ifVersion;
}
