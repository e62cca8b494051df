// Fits a table to the terminal width. Names, states, ports and numbers are shortened only as a last resort.
import { truncate, truncateMiddle, visibleWidth, wrap } from "./text-width.ts";

/** The preferred number of spaces between columns. */
export const GAP = 3;

export interface Column {
  heading: string;
  cells: string[];
  width: number;
}

// Columns are classified by heading. Unclassified columns are essential.
const ID = /(^| )ID$|^DIGEST$/;
const PROSE = /^(COMMAND|DESCRIPTION|CREATED BY|COMMENT)$/;
const IMAGE = /^IMAGE$/;
/** Dropped in this order. */
const DROPPED_FIRST = [
  "COMMAND",
  "COMMENT",
  "UPDATED",
  "ENGINE VERSION",
  "MEM %",
  "BLOCK I/O",
  "CREATED",
  "MODE",
];
const DROPPED_LATER = ["IMAGE", "DESIRED STATE"];

/** Line break positions: after the commas of a list. */
const ITEMS = /(?<=, )|(?<=\/(?:tcp|udp|sctp),)(?! )/;
/** Break positions between words too, except after the task history marker and inside `12MB / 3GB`. */
const WORDS = /(?<=\/(?:tcp|udp|sctp),)(?! )|(?<=[^\s_/] )(?=[^\s/*])/;

/** One way to narrow the table: matching columns shrink to the width `least`, or are dropped if it is absent. */
interface Reduction {
  applies(column: Column): boolean;
  least?(column: Column): number;
}

const longestPart = (column: Column, breaks: RegExp): number =>
  column.cells
    .flatMap((cell) => cell.split(breaks))
    .reduce((most, part) => Math.max(most, visibleWidth(part.trimEnd())), 0);
const isId = ({ heading }: Column): boolean => ID.test(heading);
const isTruncatable = ({ heading }: Column): boolean => PROSE.test(heading) || IMAGE.test(heading);
const isEssential = (column: Column): boolean => !isId(column) && !isTruncatable(column);
const dropColumn = (name: string): Reduction => ({ applies: ({ heading }) => heading === name });

function reductions(columns: Column[]): Reduction[] {
  // An image without a name has only its id.
  const unnamed = columns[0]!.cells.includes("<none>");
  return [
    // Commands accept id prefixes.
    { applies: ({ heading }) => ID.test(heading) && heading !== "DIGEST", least: () => 10 },
    { applies: (column) => isId(column) && !(unnamed && column.heading !== "DIGEST") },
    { applies: (column) => column !== columns[0] && column.cells.length > 0 && !column.cells.some(Boolean) },
    { applies: isTruncatable, least: () => 28 },
    ...DROPPED_FIRST.map(dropColumn),
    { applies: isEssential, least: (column) => longestPart(column, ITEMS) },
    { applies: isTruncatable, least: () => 16 },
    ...DROPPED_LATER.map(dropColumn),
    { applies: isEssential, least: (column) => Math.max(16, longestPart(column, WORDS)) },
    { applies: isEssential, least: (column) => longestPart(column, WORDS) },
    // Only names are still this wide.
    {
      applies: (column) => isEssential(column) && !column.cells.some((cell) => cell.includes("->")),
      least: () => 20,
    },
  ];
}

/**
 * Chooses the columns and their widths. User-`chosen` columns are never dropped. If nothing fits, the terminal wraps the lines.
 */
export function fitColumns(
  all: Column[],
  width: number,
  chosen: boolean,
): { columns: Column[]; gap: number } {
  const excess = (columns: Column[], gap: number): number =>
    columns.reduce((sum, column) => sum + column.width + gap, -gap - width);
  if (excess(all, GAP) <= 0) return { columns: all, gap: GAP };
  const gap = GAP - 1;
  let shown = all;
  let columns = all;
  const shrinks: Reduction[] = [];
  for (const reduction of reductions(all)) {
    if (excess(columns, gap) <= 0) break;
    if (reduction.least) shrinks.push(reduction);
    else if (!chosen && !shown.every(reduction.applies))
      shown = shown.filter((column) => !reduction.applies(column));
    // Shrink again from the full widths, so that a dropped column's space goes to the truncated ones.
    columns = shown.map((column) => ({ ...column }));
    for (const each of shrinks) shrink(columns, each, excess(columns, gap));
  }
  return { columns, gap: excess(columns, GAP) <= 0 ? GAP : gap };
}

/** Removes up to `excess` characters from the widest of the matching columns. */
function shrink(columns: Column[], { applies, least }: Reduction, excess: number): void {
  const limits = new Map(
    columns.filter(applies).map((column) => [column, Math.max(least!(column), visibleWidth(column.heading))]),
  );
  for (let left = excess; left > 0; left--) {
    const [widest] = [...limits.keys()]
      .filter((column) => column.width > limits.get(column)!)
      .sort((a, b) => b.width - a.width);
    if (widest === undefined) return;
    widest.width--;
  }
}

/** The lines of a cell in its column. */
export function linesOf(column: Column, cell: string): string[] {
  const { heading, width } = column;
  if (visibleWidth(cell) <= width) return [cell];
  if (isId(column)) {
    const mark = cell.endsWith(" *") ? " *" : "";
    return [cell.slice(0, width - mark.length) + mark];
  }
  if (PROSE.test(heading)) return [truncate(cell, width)];
  return wrap(cell, width, ITEMS)
    .flatMap((line) => wrap(line, width, WORDS))
    .map((line) => truncateMiddle(line, width));
}
