import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { parameter } from "../address.ts";
import { count } from "../format.ts";
import { Empty } from "./basics.tsx";

const PAGE = 100;
const names = new Intl.Collator("en", { numeric: true });

export interface Column<T> {
  title: string;
  cell(item: T): ComponentChildren;
  /** The sort key; without it, the column is not sortable. */
  by?(item: T): string | number;
  /**
   * `number`: right-aligned, sorted in descending order. `minor`: hidden in a narrow window. `text`: may
   * wrap. `actions`: buttons. On a phone, a table with `text` or `actions` becomes a list, in which `titled`
   * and `narrow` cells show their title. Other tables hide their `narrow` cells on a phone.
   */
  class?: string;
}

interface TableProps<T> {
  label: string;
  items: T[];
  columns: Column<T>[];
  keyOf(item: T): string;
  /** The title of the initial sort column; by default the items keep their order. */
  sortedBy?: string;
  /** The number of rows before "Show more". */
  rows?: number;
  /** Shown instead of the table if there are no rows. */
  empty: ComponentChildren;
}

/** A sortable table. Ties are ordered by the first column. */
export function Table<T>({ label, items, columns, keyOf, sortedBy, rows = PAGE, empty }: TableProps<T>) {
  const [order, setOrder] = useState({ title: sortedBy, reversed: false });
  const [shown, setShown] = useState(rows);
  if (items.length === 0) return parameter("q") === "" ? empty : <Empty title="Nothing matches" />;
  const column = columns.find(({ title }) => title === order.title);
  const descending = (column?.class?.includes("number") ?? false) !== order.reversed;
  const sorted = column?.by ? sort(items, column.by, columns[0]!.by ?? keyOf, descending) : items;
  const sortBy = (title: string) => setOrder({ title, reversed: title === order.title && !order.reversed });
  return (
    <>
      <section class="scroll" aria-label={`Table of ${label}`} tabIndex={0}>
        <table>
          <thead>
            <tr>
              {columns.map((each) => (
                <th
                  key={each.title}
                  class={each.class}
                  aria-sort={each === column ? (descending ? "descending" : "ascending") : undefined}
                >
                  {each.by ? (
                    <button type="button" onClick={() => sortBy(each.title)}>
                      {each.title}
                    </button>
                  ) : (
                    each.title
                  )}
                </th>
              ))}
            </tr>
          </thead>
          <tbody>
            {sorted.slice(0, shown).map((item) => (
              <tr key={keyOf(item)}>
                {columns.map((each) => (
                  <td key={each.title} class={each.class} data-title={each.title}>
                    {each.cell(item)}
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </section>
      {items.length > shown && (
        <p class="more">
          <span class="muted">
            {count(shown)} of {count(items.length)} {label}
          </span>
          <button type="button" onClick={() => setShown(shown + PAGE)}>
            Show more
          </button>
        </p>
      )}
    </>
  );
}

type Key<T> = (item: T) => string | number;

function sort<T>(items: T[], first: Key<T>, second: Key<T>, descending: boolean): T[] {
  const compare = (a: string | number, b: string | number) =>
    typeof a === "number" ? a - (b as number) : names.compare(a, b as string);
  return items
    .map((item) => ({ item, first: first(item), second: second(item) }))
    .sort((a, b) => compare(a.first, b.first) * (descending ? -1 : 1) || compare(a.second, b.second))
    .map(({ item }) => item);
}
