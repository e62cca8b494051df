import { Overview } from "@creel/shared/overview";
import { KINDS, type Kind, type Row, rowsOf, type SortKey, sortRows } from "./tables.ts";

/** A text that takes the place of the tables: a log, `why`, or the keys. */
export interface Pane {
  title: string;
  lines: string[];
  /** A log shows its end, and `offset` counts from there. */
  follows: boolean;
  offset: number;
  close(): void;
}

/** What `creel top` shows. */
export class Model {
  overview = new Overview();
  /** Why the connection is lost; empty while it is not. */
  lost = "";
  focus: Kind = "service";
  sort: SortKey = "s";
  filter = "";
  isTyping = false;
  /** The node or service whose tasks alone are listed. */
  owner: Row | undefined;
  pane: Pane | undefined;
  /** Shown until the next key. */
  notice = "";
  /** The selection stays with its object when the order changes, and in its place when the object goes. */
  readonly #selection = new Map<Kind, { id: string; index: number }>();

  rows(kind: Kind): Row[] {
    const words = this.filter.toLowerCase().split(" ").filter(Boolean);
    const matches = ({ name, state, details, owners }: Row) => {
      const text = `${name} ${state} ${details[0]}`.toLowerCase();
      const isOwned = kind !== "task" || !this.owner || owners.includes(this.owner.id);
      return isOwned && words.every((word) => text.includes(word));
    };
    return sortRows(rowsOf(this.overview, kind).filter(matches), this.sort);
  }

  /** The position of the selection in the `rows` of a kind. */
  indexIn(kind: Kind, rows: Row[]): number {
    const { id, index = 0 } = this.#selection.get(kind) ?? {};
    const found = rows.findIndex((row) => row.id === id);
    return found >= 0 ? found : Math.min(index, rows.length - 1);
  }

  selected(): Row | undefined {
    const rows = this.rows(this.focus);
    return rows[this.indexIn(this.focus, rows)];
  }

  move(by: number): void {
    const rows = this.rows(this.focus);
    const index = Math.max(0, Math.min(this.indexIn(this.focus, rows) + by, rows.length - 1));
    this.#selection.set(this.focus, { id: rows[index]?.id ?? "", index });
  }

  /** After a change of the order or of the filter, the first rows are those that are looked for. */
  resetSelection(): void {
    this.#selection.clear();
    if (this.rows(this.focus).length > 0) return;
    this.focus = KINDS.find((kind) => this.rows(kind).length > 0) ?? this.focus;
  }

  moveFocus(by: 1 | -1): void {
    this.focus = KINDS[(KINDS.indexOf(this.focus) + by + KINDS.length) % KINDS.length]!;
  }
}
