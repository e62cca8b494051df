// Reads Stryker's reports.
import { readFileSync, writeFileSync } from "node:fs";

interface Position {
  line: number;
  column: number;
}

/** A mutant in a report. */
export interface Mutant {
  status: string;
  replacement: string;
  location: { start: Position; end: Position };
}

/** The part of Stryker's JSON report that is used. */
export interface Report {
  files: Record<string, { source: string; mutants: Mutant[] }>;
}

/** The result of a module. */
export interface Score {
  mutants: number;
  caught: number;
  /** A line for each mutant that was not caught. */
  survivors: string[];
}

/** Unlike Stryker, this does not count a timeout as caught, since a busy machine can cause one. */
const isCaught = ({ status }: Mutant): boolean => status === "Killed";

export function readReport(path: string): Report {
  return JSON.parse(readFileSync(path, "utf8"));
}

export function scoreOf({ files }: Report): Score {
  const all = Object.entries(files).flatMap(([path, { source, mutants }]) =>
    mutants.filter(({ status }) => status !== "Ignored").map((mutant) => ({ path, source, mutant })),
  );
  const survivors = all
    .filter(({ mutant }) => !isCaught(mutant))
    .sort(
      (a, b) => a.path.localeCompare(b.path) || a.mutant.location.start.line - b.mutant.location.start.line,
    )
    .map(({ path, source, mutant }) => describe(path, source, mutant));
  return { mutants: all.length, caught: all.length - survivors.length, survivors };
}

function describe(path: string, source: string, { status, replacement, location }: Mutant): string {
  const { start, end } = location;
  const lines = source.split("\n").slice(start.line - 1, end.line);
  const original = lines.map((line, i) =>
    line.slice(i === 0 ? start.column - 1 : 0, i === lines.length - 1 ? end.column - 1 : undefined),
  );
  const change = `${original.join(" ")} → ${replacement}`.replace(/\s+/g, " ");
  return `${path}:${start.line}: ${change}${status === "Survived" ? "" : ` (${status})`}`;
}

/** Removes all but the caught mutants from a report, so that an incremental run tests the others again. */
export function forgetSurvivors(path: string): void {
  const report = readReport(path);
  for (const file of Object.values(report.files)) file.mutants = file.mutants.filter(isCaught);
  writeFileSync(path, JSON.stringify(report));
}
