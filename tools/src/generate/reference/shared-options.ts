// Explains an option once: other commands that take it name it, and link to the explanation.

import { anchorOf } from "../../anchor.mjs";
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
  title: string;
  options: OptionRow[];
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

/** Assigns options to the sources that explain at least `minimum` of them, beginning with the one that explains most. */
function assign(options: OptionRow[], sources: OptionSource[], minimum: number): OptionSource[] {
  const [best] = sources
    .map((source) => ({ ...source, options: options.filter((option) => explains(source, option)) }))
    .sort((a, b) => b.options.length - a.options.length);
  if (!best || best.options.length < minimum) return [];
  return [best, ...assign(without(options, [best]), sources, minimum)];
}

const without = (options: OptionRow[], sources: OptionSource[]): OptionRow[] =>
  options.filter((option) => !sources.some((source) => explains(source, option)));

const namesOf = ({ options }: OptionSource): string => options.map(({ name }) => code(name)).join(", ");

/**
 * Splits a command's options into those that it explains itself, and paragraphs that link to the others. It refers to another
 * command only for three or more options that are a third of its own, so that they are not scattered over the page.
 */
export function splitOptions(
  options: OptionRow[],
  shared: OptionSource[],
  commands: OptionSource[],
): { own: OptionRow[]; references: string[] } {
  const groups = assign(options, shared, 1);
  const rest = without(options, groups);
  const others = assign(rest, commands, Math.max(3, rest.length / 3));
  const links = groups.map((group) => `[${namesOf(group)}](#${anchorOf(group.title)})`);
  return {
    own: without(rest, others),
    references: [
      ...others.map(
        (other) => `Options as in [${code(other.title)}](#${anchorOf(other.title)}): ${namesOf(other)}.`,
      ),
      links.length === 0 ? "" : `Shared options: ${links.join(", ")}.`,
    ],
  };
}
