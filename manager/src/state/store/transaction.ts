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
import { ABSENT, type Stored } from "@creel/shared/kind";
import { type Change, type ChangeLog, noChange, noteChange } from "./changes.ts";
import type { CowTable } from "./cow-table.ts";
import { freeze } from "./freeze.ts";
import type { Tables } from "./tables.ts";
import type { TaskRow } from "./task-row.ts";

/** Why an action, or an item of it, was refused; undefined if it was applied. */
export type Outcome = { code: ErrorCode; params: Record<string, string | number> } | undefined;

export function deny(code: ErrorCode, params: Record<string, string | number> = {}): Outcome {
  return { code, params };
}

/** Writes to one table during a transaction, and records the changes. */
class TableWriter<R extends Stored> {
  private readonly changes: Map<string, Change<R>>;
  private readonly tx: Transaction;
  private readonly table: CowTable<R>;

  constructor(tx: Transaction, table: CowTable<R>, changes: Map<string, Change<R>>) {
    this.changes = changes;
    this.tx = tx;
    this.table = table;
  }

  /** Stores the object with the entry's version and time. */
  put(object: R): void {
    this.replace({ ...object, meta: metaOf(this.tx, this.table.get(object.id)) });
  }

  /** Like `put`, but keeps the object's `meta`. */
  replace(object: R): void {
    noteChange(this.changes, object.id, this.table.get(object.id), object);
    this.table.put(freeze(object));
  }

  remove(id: string): void {
    noteChange(this.changes, id, this.table.get(id), undefined);
    this.table.remove(id);
  }
}

/** Applies one log entry: all writes go through it, and it records the changes. */
export class Transaction {
  readonly index: number;
  readonly time: Millis;
  readonly tables: Tables;
  readonly nodes: TableWriter<Node>;
  readonly services: TableWriter<Service>;
  readonly networks: TableWriter<Network>;
  readonly secrets: TableWriter<Secret>;
  readonly configs: TableWriter<Config>;
  readonly volumes: TableWriter<VolumeRecord>;
  /** Position of the current action. */
  action = 0;
  readonly changes: ChangeLog;

  constructor(tables: Tables, from: number, index: number, time: Millis) {
    this.tables = tables;
    this.changes = { ...noChange(index, time), from } as ChangeLog;
    this.index = index;
    this.time = time;
    this.nodes = new TableWriter(this, tables.nodes, this.changes.nodes);
    this.services = new TableWriter(this, tables.services, this.changes.services);
    this.networks = new TableWriter(this, tables.networks, this.changes.networks);
    this.secrets = new TableWriter(this, tables.secrets, this.changes.secrets);
    this.configs = new TableWriter(this, tables.configs, this.changes.configs);
    this.volumes = new TableWriter(this, tables.volumes, this.changes.volumes);
  }

  /** Records a refusal of the action, or of the item at that position in its list. */
  record(outcome: Outcome, item = -1): void {
    if (outcome) this.changes.refusals.push({ action: this.action, item, ...outcome });
  }

  /** Applies each item of an action's list. A refused item does not affect the others. */
  applyEach<T>(items: T[], apply: (item: T) => Outcome): void {
    for (const [position, item] of items.entries()) this.record(apply(item), position);
  }

  /** The cause with the entry's time, as tasks store it. */
  cause(cause: Cause | undefined): Cause | undefined {
    return cause && Object.freeze({ ...cause, at: this.time });
  }

  setCluster(cluster: Cluster): void {
    this.tables.cluster = cluster;
    this.changes.cluster = true;
  }

  /** Stores the object, or removes it. */
  setObject(kind: string, id: string, object: StoredObject | undefined): void {
    const table = this.tables.tableOf(kind);
    noteChange(this.changes.objects, `${kind}/${id}`, table.get(id), object);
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
    noteChange(this.changes.tasks, row.id, before, row);
  }
  removeTask(id: string): void {
    const before = this.tables.removeTask(id);
    if (before) noteChange(this.changes.tasks, id, before, undefined);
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
  return ifVersion === 0 || (known?.meta?.version ?? ABSENT) === ifVersion;
}
