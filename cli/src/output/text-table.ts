import { type Column, fitColumns, GAP, linesOf } from "./table-fit.ts";
import { visibleWidth } from "./text-width.ts";

export interface TableOptions {
  /** The terminal's width, which the table is fitted to. By default nothing is cut. */
  width?: number | undefined;
  /** The user has chosen the columns: none is left out. */
  chosen?: boolean;
}

/** Aligns rows as text; the first row is the heading. Columns are three spaces apart, like Docker's. */
export function formatTable(rows: string[][], o: TableOptions = {}): string {
  const all: Column[] = rows[0]!.map((heading, i) => {
    const cells = rows.slice(1).map((row) => row[i] ?? "");
    const width = cells.reduce((most, cell) => Math.max(most, visibleWidth(cell)), visibleWidth(heading));
    return { heading, cells, width };
  });
  const { columns, gap } =
    o.width === undefined ? { columns: all, gap: GAP } : fitColumns(all, o.width, o.chosen ?? false);
  const pad = (text: string, width: number): string =>
    text + " ".repeat(Math.max(0, width - visibleWidth(text)));
  return rows
    .flatMap((_, row) => {
      const cells = columns.map((column) =>
        linesOf(column, row === 0 ? column.heading : column.cells[row - 1]!),
      );
      const height = Math.max(...cells.map((lines) => lines.length));
      return Array.from({ length: height }, (_, line) =>
        cells
          .map((lines, i) => pad(lines[line] ?? "", columns[i]!.width))
          .join(" ".repeat(gap))
          .trimEnd(),
      );
    })
    .join("\n");
}
