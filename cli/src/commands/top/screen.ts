// Renders the state of `creel top` as lines of text.

import { printable } from "@creel/shared/client/printable";
import { missingTexts } from "@creel/shared/overview";
import { paint } from "../../output/style.ts";
import { truncate, truncateMiddle, visibleWidth } from "../../output/text-width.ts";
import { describeAge, describeCounts, describeHealth, MARKS } from "../status/status.ts";
import type { Model, Pane } from "./model.ts";
import { HEADINGS, KINDS, type Kind, type Row, SORTS, usageColumns } from "./tables.ts";

const MAX_PROBLEMS = 3;
/** The widths of the columns between the name and the usage. */
const WIDTHS = [9, 10, 9];
const MIN_NAME = 16;
const MAX_NAME = 48;
const KEYS = "Tab table  Enter tasks  l logs  w why  / filter  c m n s sort  ? keys  q quit";

/** Renders the whole screen within `width`. An infinite `height` produces non-interactive output with all rows. */
export function screenLines(model: Model, width: number, height: number): string[] {
  const head = headLines(model, width);
  if (!Number.isFinite(height)) return [...head, ...tableLines(model, width, height)];
  const availableLines = Math.max(0, height - head.length - 1);
  const body = (
    model.pane ? paneLines(model.pane, width, availableLines) : tableLines(model, width, availableLines)
  ).slice(0, availableLines);
  const blank = Array<string>(availableLines - body.length).fill("");
  return [...head, ...body, ...blank, footLine(model, width)].slice(0, height);
}

function headLines({ overview, connectionError, pane }: Model, width: number): string[] {
  const { status, missing } = overview;
  const line = (colour: Parameters<typeof paint>[0], text: string) =>
    paint(colour, truncate(printable(text), width));
  if (!status) return ["Connecting…"];
  if (connectionError !== "")
    return [
      line("red", "Connection lost, reconnecting; showing the last known state"),
      line("dim", connectionError),
    ];
  const first = line(
    status.Healthy ? "green" : "red",
    `${describeHealth(status)}: ${describeCounts(status)}`,
  );
  const age = describeAge(status).map((text) => line("red", text));
  if (pane) return [first, ...age];
  const problems = status.Problems.slice(0, MAX_PROBLEMS).map(({ Severity, Summary }) => {
    const [mark, colour] = MARKS[Severity];
    return line(colour, `${mark} ${Summary}`);
  });
  return [
    first,
    ...age,
    ...problems,
    ...missingTexts(missing)
      .slice(0, 2)
      .map((text) => line("dim", text)),
  ];
}

function footLine({ pane, isTyping, filter, notice }: Model, width: number): string {
  if (isTyping) return truncate(`filter: ${filter}▏  Enter to apply, Esc to clear`, width);
  const keys = pane ? "↑ ↓ PgUp PgDn Home End scroll  Esc back" : KEYS;
  return paint(notice ? "yellow" : "dim", truncate(printable(notice) || keys, width));
}

function tableLines(model: Model, width: number, availableLines: number): string[] {
  const tables = KINDS.map((kind) => ({ kind, rows: model.rows(kind) }));
  // each table has a heading, and a line before it
  const heights = allocateHeights(
    tables.map(({ rows }) => rows.length),
    availableLines - 2 * tables.length,
    KINDS.indexOf(model.focus),
  );
  const usage = usageColumns(model.overview);
  const widths = [...WIDTHS, ...usage.map((column) => column.width)];
  const columns = widths.filter((_, i) => MIN_NAME + 2 + totalWidth(widths.slice(0, i + 1)) <= width);
  const nameWidth = Math.max(1, Math.min(width - 2 - totalWidth(columns), MAX_NAME));
  const isLive = Number.isFinite(availableLines);
  return tables.flatMap(({ kind, rows }, t) => {
    const height = heights[t]!;
    const index = model.indexIn(kind, rows);
    const first = Math.max(0, Math.min(index - Math.floor(height / 2), rows.length - height));
    const hasFocus = isLive && kind === model.focus;
    const [name, ...details] = HEADINGS[kind];
    const count = height < rows.length ? ` ${first + 1}-${first + height}/${rows.length}` : "";
    const heading = align(
      [name + count, "STATE", ...details, ...usage.map((column) => column.heading)],
      nameWidth,
      columns,
    );
    const lines = rows.slice(first, first + height).map((row, i) => {
      const cells = [
        row.name,
        row.state,
        ...row.details,
        ...usage.map(({ cell }) => (row.usage && cell(row.usage)) ?? "-"),
      ];
      return rowLine(row, align(cells, nameWidth, columns), hasFocus && first + i === index);
    });
    const note = isLive ? truncate(printable(noteOf(model, kind)), width) : "";
    return [paint("dim", note), paint(hasFocus ? "bold" : "dim", `  ${heading}`), ...lines];
  });
}

function noteOf({ sort, filter, owner }: Model, kind: Kind): string {
  if (kind === "task") return owner ? `  tasks of ${owner.name} (Esc: all)` : "";
  return kind === "node" ? `  sorted by ${SORTS[sort][0]}${filter && `, filter: ${filter}`}` : "";
}

function totalWidth(widths: number[]): number {
  return widths.reduce((sum, each) => sum + each + 1, 0);
}

/** Left-aligns the first three columns and right-aligns the numeric ones. */
function align([name = "", ...cells]: string[], nameWidth: number, widths: number[]): string {
  const fit = (text: string, width: number, left: boolean) => {
    const shown = truncateMiddle(printable(text), width);
    const space = " ".repeat(Math.max(0, width - visibleWidth(shown)));
    return left ? shown + space : space + shown;
  };
  return [fit(name, nameWidth, true), ...widths.map((width, i) => fit(cells[i]!, width, i < 2))].join(" ");
}

function rowLine({ severity }: Row, text: string, isSelected: boolean): string {
  const line = `${isSelected ? ">" : " "} ${text}`;
  const coloured = severity === 0 ? line : paint(severity === 2 ? "red" : "yellow", line);
  return isSelected ? paint("inverse", coloured) : coloured;
}

/** Distributes the available lines round-robin among the tables that need more. The focused table gets two per round. */
function allocateHeights(wanted: number[], availableLines: number, focused: number): number[] {
  if (!Number.isFinite(availableLines)) return wanted;
  const heights = wanted.map(() => 0);
  const turns = [focused, ...wanted.keys()];
  for (let left = availableLines, before = -1; left !== before; ) {
    before = left;
    for (const i of turns) {
      if (left <= 0 || heights[i]! >= wanted[i]!) continue;
      heights[i]!++;
      left--;
    }
  }
  return heights;
}

function paneLines(pane: Pane, width: number, availableLines: number): string[] {
  const lines = pane.lines.flatMap((line) => wrapLine(line, width));
  const height = Math.max(0, availableLines - 1);
  const hidden = Math.max(0, lines.length - height);
  pane.offset = Math.max(0, Math.min(pane.offset, hidden));
  const first = pane.follows ? hidden - pane.offset : pane.offset;
  return [paint("bold", truncate(printable(pane.title), width)), ...lines.slice(first, first + height)];
}

function wrapLine(line: string, width: number): string[] {
  if (line.length <= width) return [line];
  return line.match(new RegExp(`.{1,${Math.max(1, width)}}`, "gsu")) ?? [];
}
