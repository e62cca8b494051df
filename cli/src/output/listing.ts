import type { Command } from "commander";
import { terminalWidth } from "./style.ts";
import { formatTable } from "./text-table.ts";
import { truncate } from "./text-width.ts";

/** Options of commands that list objects. */
export interface ListOptions {
  quiet?: boolean;
  format?: string;
  trunc?: boolean;
}

/** How a kind of object is listed: Docker's placeholders, headings, and the default columns. */
export interface ListView<T> {
  /**
   * The value of each placeholder. A placeholder with an argument, such as `{{.Label "x"}}`, has a function as its
   * value.
   */
  fields: Record<string, (item: T) => unknown>;
  /** Overrides the default headings, which are derived from the placeholders: `LastRun` becomes `LAST RUN`. */
  headings?: Record<string, string> | undefined;
  columns: string[];
  /** The placeholder that `--quiet` prints (default: ID). */
  quiet?: string;
}

/** Adds the options of a list to a command. */
export function listOptions(command: Command, o: { trunc?: boolean; quiet?: string } = {}): Command {
  command
    .option("-q, --quiet", o.quiet ?? "print only IDs")
    .option("--format <format>", "output format: table, table TEMPLATE, json, or a Go template");
  return o.trunc === false ? command : command.option("--no-trunc", "do not truncate output");
}

/** Formats objects as a table, as a line of JSON each, or with a Go template. */
export async function formatList<T>(items: T[], view: ListView<T>, o: ListOptions): Promise<string[]> {
  const format = o.format?.trim() ?? "";
  if (format === "" || format === "table") {
    if (o.quiet) return items.map((item) => String(view.fields[view.quiet ?? "ID"]!(item)));
    const head = view.columns.map((name) => headingOf(view, name));
    const rows = items.map((item) => view.columns.map((name) => singleLine(view.fields[name]!(item))));
    return fitToTerminal([head, ...rows], o, false);
  }
  const data = items.map((item) => templateFields(view, item));
  const { json, template } = await import("@creel/shared/template");
  if (format === "json") return data.map((each) => json(each));
  const isTable = /^table\s/.test(format);
  const source = (isTable ? format.slice("table".length).trim() : format)
    .replaceAll("\\t", "\t")
    .replaceAll("\\n", "\n");
  const render = template(source);
  if (!isTable) return data.map(render);
  const head = render(templateHeadings(view));
  const rows = [head, ...data.map(render)].map((line) => line.split("\t").map(singleLine));
  return fitToTerminal(rows, o, true);
}

/** Formats one object with a Go template, or as JSON. */
export async function formatObject(data: unknown, format: string): Promise<string> {
  const { json, template } = await import("@creel/shared/template");
  return format === "json" ? json(data) : template(format)(data);
}

function fitToTerminal(rows: string[][], o: ListOptions, chosen: boolean): string[] {
  const width = o.trunc === false ? undefined : terminalWidth();
  const columns = rows.reduce((most, row) => Math.max(most, row.length), 0);
  const padded = rows.map((row) => [...row, ...Array<string>(columns - row.length).fill("")]);
  return formatTable(padded, { width, chosen }).split("\n");
}

function templateFields<T>(view: ListView<T>, item: T): Record<string, unknown> {
  const data: Record<string, unknown> = {};
  for (const name of Object.keys(view.fields).sort()) {
    Object.defineProperty(data, name, { enumerable: true, get: () => view.fields[name]!(item) });
  }
  return data;
}

/** Values for the heading of a table with a template: each placeholder shows its heading, `Label` its argument. */
function templateHeadings<T>(view: ListView<T>): Record<string, unknown> {
  return Object.fromEntries(
    Object.keys(view.fields).map((name) => [
      name,
      name === "Label" ? (label: string) => label : headingOf(view, name),
    ]),
  );
}

function headingOf<T>({ headings }: ListView<T>, name: string): string {
  return headings?.[name] ?? name.replace(/([a-z])([A-Z])/g, "$1 $2").toUpperCase();
}

function singleLine(value: unknown): string {
  return String(value ?? "").replace(/\s*\n\s*/g, " ");
}

/** Cuts a text to `length` characters, unless `--no-trunc` is given. */
export function shorten(text: string, length: number, o: ListOptions): string {
  return o.trunc === false ? text : truncate(text, length);
}

/** The placeholders `Labels` and `Label`. */
export function labelFields<T>(
  labels: (item: T) => Record<string, string> | null | undefined,
): ListView<T>["fields"] {
  return {
    Labels: (item) =>
      Object.entries(labels(item) ?? {})
        .map(([key, value]) => `${key}=${value}`)
        .join(","),
    Label: (item) => (name: string) => labels(item)?.[name] ?? "",
  };
}
