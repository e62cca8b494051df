import { Overview } from "@creel/shared/overview";
import { KINDS, type Kind, type Row, rowsOf, type SortKey, sortRows } from "./tables.ts";

/** A text view that replaces the tables: a log, `why` output or the key help. */
export interface Pane {
  title: string;
  lines: string[];
  /** Whether the pane follows the end of its text, as for a log. `offset` then counts from the end. */
  follows: boolean;
  offset: number;
  close(): void;
}

/** The UI state of `creel top`. */
export class Model {
  overview = new Overview();
  /** The connection error; empty while connected. */
  connectionError = "";
  focus: Kind = "service";
  sort: SortKey = "s";
  filter = "";
  isTyping = false;
  /** Restricts the task table to this node or service. */
  owner: Row | undefined;
  pane: Pane | undefined;
  /** Shown until the next key. */
  notice = "";
  /** The selection follows its object when rows are reordered, and keeps its position if the object disappears. */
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

  /** Selects the first rows after the sort order or filter has changed, and moves the focus off an empty table. */
  resetSelection(): void {
    this.#selection.clear();
    if (this.rows(this.focus).length > 0) return;
    this.focus = KINDS.find((kind) => this.rows(kind).length > 0) ?? this.focus;
  }

  moveFocus(by: 1 | -1): void {
    this.focus = KINDS[(KINDS.indexOf(this.focus) + by + KINDS.length) % KINDS.length]!;
  }
}
