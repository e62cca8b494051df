import { CowList } from "./cow-list.ts";
import { CowTable } from "./cow-table.ts";

interface Entry {
  readonly id: string;
  readonly list: CowList<number>;
}

const NO_HANDLES = new CowList<number>();

/** An index of a table: row handles by a key. Each handle belongs to at most one key. */
export class HandleIndex {
  private readonly keys: CowTable<Entry>;
  private epoch: number;
  /** Position of each handle in its key's list; used for writing only. */
  private positions: Int32Array<ArrayBuffer>;

  constructor(keys = new CowTable<Entry>(), epoch = 0, positions = new Int32Array(1024)) {
    this.keys = keys;
    this.epoch = epoch;
    this.positions = positions;
  }

  /** A copy with the same handles, for a fork of the table. */
  fork(): HandleIndex {
    this.epoch++;
    return new HandleIndex(this.keys.fork(), this.epoch, this.positions.slice());
  }

  add(key: string, handle: number): void {
    const list = this.open(key);
    if (handle >= this.positions.length) {
      const larger = new Int32Array(Math.max(handle + 1, this.positions.length * 2));
      larger.set(this.positions);
      this.positions = larger;
    }
    this.positions[handle] = list.length;
    list.push(handle);
  }

  remove(key: string, handle: number): void {
    const list = this.open(key);
    const last = list.pop()!;
    if (last !== handle) {
      const hole = this.positions[handle]!;
      list.set(hole, last);
      this.positions[last] = hole;
    }
    if (list.length === 0) this.keys.remove(key);
  }

  /** The current handles of `key`; changes with the next write. */
  of(key: string): CowList<number> {
    return this.keys.get(key)?.list ?? NO_HANDLES;
  }

  view(): HandleIndexView {
    this.epoch++;
    const keys = this.keys.view();
    return (key) => keys.get(key)?.list ?? NO_HANDLES;
  }

  private open(key: string): CowList<number> {
    const entry = this.keys.get(key);
    if (entry?.list.epoch === this.epoch) return entry.list;
    const list = entry ? entry.list.writable(this.epoch) : new CowList<number>(this.epoch);
    this.keys.put({ id: key, list });
    return list;
  }
}

/** An immutable view of a {@link HandleIndex}: returns the handles of `key`, in no particular order. */
export type HandleIndexView = (key: string) => CowList<number>;
