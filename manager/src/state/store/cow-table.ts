import { CowList } from "./cow-list.ts";

/** A row of a table; rows are immutable. */
export interface Row {
  readonly id: string;
  readonly spec?: object | undefined;
}

function nameOf(row: Row | undefined): string | undefined {
  return (row?.spec as { name?: string } | undefined)?.name;
}

/**
 * A copy-on-write table. Rows are looked up by id; indexes refer to them by handle, which is their position in the
 * list.
 */
export class CowTable<R extends Row> {
  /** Incremented by each write; `handles` is only reliable for views of the current revision. */
  revision = 0;
  readonly handles: Map<string, number>;
  /** Like `handles`, by the name in the spec. Only meaningful in tables whose names are unique. */
  names = new Map<string, number>();
  private rows: CowList<R | undefined>;
  private epoch: number;
  private readonly free: number[];
  private frozen: CowTableView<R> | undefined;

  constructor(handles = new Map<string, number>(), rows = new CowList<R | undefined>(), free: number[] = []) {
    this.handles = handles;
    this.rows = rows;
    this.epoch = rows.epoch;
    this.free = free;
  }

  /** A copy with the same rows and handles; writes to one table do not affect the other. */
  fork(): CowTable<R> {
    this.view();
    const copy = new CowTable(new Map(this.handles), this.rows.writable(this.epoch), this.free.slice());
    copy.names = new Map(this.names);
    return copy;
  }

  get(id: string): R | undefined {
    const handle = this.handles.get(id);
    return handle === undefined ? undefined : this.rows.at(handle);
  }

  named(name: string): R | undefined {
    const handle = this.names.get(name);
    return handle === undefined ? undefined : this.rows.at(handle);
  }

  /** Inserts the row, or replaces the row with the same id. `known` is its handle, if the caller has looked it up. */
  put(row: R, known?: number): number {
    let handle = known ?? this.handles.get(row.id);
    this.startWrite();
    if (handle === undefined) {
      handle = this.free.pop() ?? this.rows.length;
      this.handles.set(row.id, handle);
      if (handle === this.rows.length) this.rows.push(undefined);
    }
    this.set(handle, row);
    return handle;
  }

  remove(id: string): number | undefined {
    const handle = this.handles.get(id);
    if (handle === undefined) return undefined;
    this.startWrite();
    this.set(handle, undefined);
    this.handles.delete(id);
    this.free.push(handle);
    return handle;
  }

  find(matches: (row: R) => boolean): R | undefined {
    for (const row of this.rows) if (row !== undefined && matches(row)) return row;
    return undefined;
  }

  at(handle: number): R | undefined {
    return this.rows.at(handle);
  }

  *[Symbol.iterator](): Generator<R> {
    for (const row of this.rows) if (row !== undefined) yield row;
  }

  /** An immutable view of the current rows; O(1). */
  view(): CowTableView<R> {
    if (!this.frozen) {
      this.frozen = new CowTableView(this, this.rows, this.revision, this.handles.size);
      this.epoch++;
    }
    return this.frozen;
  }

  private set(handle: number, row: R | undefined) {
    const [before, after] = [nameOf(this.rows.at(handle)), nameOf(row)];
    if (before && before !== after) this.names.delete(before);
    if (after) this.names.set(after, handle);
    this.rows.set(handle, row);
  }

  private startWrite() {
    this.revision++;
    this.frozen = undefined;
    this.rows = this.rows.writable(this.epoch);
  }
}

/** An immutable view of a table. */
export class CowTableView<R extends Row> {
  readonly size: number;
  private readonly table: CowTable<R>;
  private readonly rows: CowList<R | undefined>;
  private readonly revision: number;
  private all: R[] | undefined;

  constructor(table: CowTable<R>, rows: CowList<R | undefined>, revision: number, size: number) {
    this.table = table;
    this.rows = rows;
    this.revision = revision;
    this.size = size;
  }

  at(handle: number): R | undefined {
    return this.rows.at(handle);
  }

  get(id: string): R | undefined {
    const handle = this.table.handles.get(id);
    if (handle !== undefined) {
      const row = this.rows.at(handle);
      if (row?.id === id) return row;
    }
    // `handles` has the current ids. A row that was removed since this view was taken is found by a scan.
    return this.table.revision === this.revision ? undefined : this.find((row) => row.id === id);
  }

  named(name: string): R | undefined {
    return this.table.revision === this.revision
      ? this.table.named(name)
      : this.find((row) => nameOf(row) === name);
  }

  /** A new list of all rows. */
  list(): R[] {
    this.all ??= [...this];
    return this.all.slice();
  }

  find(matches: (row: R) => boolean): R | undefined {
    for (const row of this) if (matches(row)) return row;
    return undefined;
  }

  *[Symbol.iterator](): Generator<R> {
    for (let i = 0; i < this.rows.length; i++) {
      const row = this.rows.at(i);
      if (row !== undefined) yield row;
    }
  }
}

/** Whether a row other than that with this id has the name. */
export function isNameTaken<R extends Row>(table: CowTable<R>, name: string, id: string): boolean {
  return (table.named(name)?.id ?? id) !== id;
}
