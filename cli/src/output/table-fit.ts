// Fits a table to a terminal. Names, states, ports and numbers stay whole as long as anything else can give way.
import { truncate, truncateMiddle, visibleWidth, wrap } from "./text-width.ts";

/** The spaces between columns, if there is room. */
export const GAP = 3;

export interface Column {
  heading: string;
  cells: string[];
  width: number;
}

// What a column holds is known by its heading. Any other column is kept.
const ID = /(^| )ID$|^DIGEST$/;
const PROSE = /^(COMMAND|DESCRIPTION|CREATED BY|COMMENT)$/;
const IMAGE = /^IMAGE$/;
/** Left out in this order. */
const MINOR = ["COMMAND", "COMMENT", "UPDATED", "ENGINE VERSION", "MEM %", "BLOCK I/O", "CREATED", "MODE"];
const LESS_MINOR = ["IMAGE", "DESIRED STATE"];

/** After the commas of a list. */
const ITEMS = /(?<=, )|(?<=\/(?:tcp|udp|sctp),)(?! )/;
/** Also between words, but not after the mark of a task's history, or inside `12MB / 3GB`. */
const WORDS = /(?<=\/(?:tcp|udp|sctp),)(?! )|(?<=[^\s_/] )(?=[^\s/*])/;

/** One way to make room: columns are left out, or may shrink to `least`. */
interface Concession {
  applies(column: Column): boolean;
  least?(column: Column): number;
}

const longestPart = (column: Column, breaks: RegExp): number =>
  column.cells
    .flatMap((cell) => cell.split(breaks))
    .reduce((most, part) => Math.max(most, visibleWidth(part.trimEnd())), 0);
const isId = ({ heading }: Column): boolean => ID.test(heading);
const isCut = ({ heading }: Column): boolean => PROSE.test(heading) || IMAGE.test(heading);
const isKept = (column: Column): boolean => !isId(column) && !isCut(column);
const headed = (name: string): Concession => ({ applies: ({ heading }) => heading === name });

function concessions(columns: Column[]): Concession[] {
  // An image without a name has only its id.
  const unnamed = columns[0]!.cells.includes("<none>");
  return [
    // commands take the start of an id
    { applies: ({ heading }) => ID.test(heading) && heading !== "DIGEST", least: () => 10 },
    { applies: (column) => isId(column) && !(unnamed && column.heading !== "DIGEST") },
    { applies: (column) => column !== columns[0] && column.cells.length > 0 && !column.cells.some(Boolean) },
    { applies: isCut, least: () => 28 },
    ...MINOR.map(headed),
    { applies: isKept, least: (column) => longestPart(column, ITEMS) },
    { applies: isCut, least: () => 16 },
    ...LESS_MINOR.map(headed),
    { applies: isKept, least: (column) => Math.max(16, longestPart(column, WORDS)) },
    { applies: isKept, least: (column) => longestPart(column, WORDS) },
    // what is left of this width are names
    {
      applies: (column) => isKept(column) && !column.cells.some((cell) => cell.includes("->")),
      least: () => 20,
    },
  ];
}

/** The columns to show, with their widths. If they cannot fit, the terminal breaks the lines. */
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
  const shrinks: Concession[] = [];
  for (const concession of concessions(all)) {
    if (excess(columns, gap) <= 0) break;
    if (concession.least) shrinks.push(concession);
    else if (!chosen && !shown.every(concession.applies))
      shown = shown.filter((column) => !concession.applies(column));
    // The room of a column that is left out goes back to those that were cut.
    columns = shown.map((column) => ({ ...column }));
    for (const each of shrinks) shrink(columns, each, excess(columns, gap));
  }
  return { columns, gap: excess(columns, GAP) <= 0 ? GAP : gap };
}

/** Takes `excess` characters from the widest of the columns that the concession applies to. */
function shrink(columns: Column[], { applies, least }: Concession, excess: number): void {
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
