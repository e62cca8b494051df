// Explains an option once: other commands that take it name it, and link to the explanation.

import { code } from "./markdown.ts";

/** An option as the help shows it. */
export interface OptionRow {
  /** Such as `--file`. */
  name: string;
  /** Such as `-f, --file <file>`. */
  flags: string;
  meaning: string;
}

/** A section of the page, and the options that it explains. */
export interface OptionSource {
  /** Markdown. */
  link: string;
  options: OptionRow[];
  /** With fewer options in common, a command repeats their explanations instead of linking here. */
  minimum: number;
}

/** Options that many commands take. Their texts come from the help of `command`. */
export const SHARED_OPTIONS = [
  { title: "Environment options", command: "creel up", names: ["--environment", "--preview"] },
  {
    title: "Project options",
    command: "creel up",
    names: ["--file", "--project", "--project-directory", "--profile", "--env-file"],
  },
  { title: "Wait options", command: "creel scale", names: ["--detach", "--wait", "--timeout", "--quiet"] },
  { title: "Dry-run options", command: "creel scale", names: ["--dry-run", "--json"] },
  {
    title: "List options",
    command: "creel service ls",
    names: ["--quiet", "--format", "--json", "--no-trunc"],
  },
  { title: "Inspect options", command: "creel service inspect", names: ["--format", "--json", "--pretty"] },
  { title: "Report options", command: "creel backup status", names: ["--format", "--json"] },
];

const explains = (source: OptionSource, { flags, meaning }: OptionRow): boolean =>
  source.options.some((other) => other.flags === flags && other.meaning === meaning);

/** Splits a command's options into those that it must explain itself, and lines that refer to `sources` for the others. */
export function splitOptions(
  options: OptionRow[],
  sources: OptionSource[],
): { own: OptionRow[]; references: string[] } {
  const [best] = sources
    .map((source) => ({ source, common: options.filter((option) => explains(source, option)) }))
    .filter(({ source, common }) => common.length >= source.minimum)
    .sort((a, b) => b.common.length - a.common.length);
  if (!best) return { own: options, references: [] };
  const { own, references } = splitOptions(
    options.filter((option) => !best.common.includes(option)),
    sources,
  );
  const names = best.common.map(({ name }) => code(name)).join(", ");
  return { own, references: [`- ${best.source.link}: ${names}`, ...references] };
}
