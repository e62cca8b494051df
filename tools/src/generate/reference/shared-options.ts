// Explains an option once: other commands that take it name it, and link to the explanation.

import { isDeepStrictEqual } from "node:util";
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
  { title: "Plan options", command: "creel plan service rm", names: ["--format", "--json"] },
  { title: "Drain options", command: "creel node drain", names: ["--balancer-wait", "--dns-wait"] },
  { title: "Task list options", command: "creel service ps", names: ["--filter", "--no-resolve"] },
  { title: "Operation options", command: "creel backup run", names: ["--detach", "--json"] },
  { title: "Name list options", command: "creel stack ls", names: ["--quiet"] },
  { title: "Diagnosis options", command: "creel why node", names: ["--format", "--json"] },
  { title: "Prune options", command: "creel network prune", names: ["--filter", "--force"] },
  { title: "Label options", command: "creel node update", names: ["--label-add", "--label-rm"] },
  { title: "Platform options", command: "creel save", names: ["--platform"] },
  { title: "Content trust options", command: "creel pull", names: ["--disable-content-trust"] },
];

/** An earlier command's section. `options` are those that it explains itself. */
export interface CommandSource extends OptionSource {
  args: OptionRow[];
  all: OptionRow[];
}

/** A command's described arguments, and its options. */
interface Parameters {
  args: OptionRow[];
  options: OptionRow[];
}

/**
 * A command links to another for this many options that are this share of its own, or for one explanation of this many words.
 * Less is repeated, so that its options are not scattered over the page.
 */
const WORTH_A_LINK = { options: 3, share: 1 / 3, words: 16 };

const isSame = (a: OptionRow, b: OptionRow): boolean => a.flags === b.flags && a.meaning === b.meaning;
const within = (options: OptionRow[], others: OptionRow[]): OptionRow[] =>
  options.filter((option) => others.some((other) => isSame(option, other)));
const without = (options: OptionRow[], others: OptionRow[]): OptionRow[] =>
  options.filter((option) => !others.some((other) => isSame(option, other)));
const optionsIn = (sources: OptionSource[]): OptionRow[] => sources.flatMap(({ options }) => options);
const namesOf = (options: OptionRow[]): string => options.map(({ name }) => code(name)).join(", ");
const linkTo = ({ title }: OptionSource, text = code(title)): string => `[${text}](#${anchorOf(title)})`;

/** Assigns options to the sources that explain enough of them, beginning with the one that explains most. */
function assign(
  options: OptionRow[],
  sources: OptionSource[],
  isEnough: (explained: OptionRow[]) => boolean,
): OptionSource[] {
  const [best] = sources
    .map(({ title, options: explained }) => ({ title, options: within(options, explained) }))
    .filter((source) => source.options.length > 0 && isEnough(source.options))
    .sort((a, b) => b.options.length - a.options.length);
  return best ? [best, ...assign(without(options, best.options), sources, isEnough)] : [];
}

/** The command that has two thirds of these options, and those of its options that are missing here. */
function baseOf(
  options: OptionRow[],
  shared: OptionSource[],
  commands: CommandSource[],
): { base: CommandSource; missing: OptionRow[] } | undefined {
  const unshared = without(options, optionsIn(shared));
  const [best] = commands
    .filter((base) => 3 * within(unshared, base.all).length >= 2 * unshared.length)
    .map((base) => {
      const missing = base.all.filter(({ name }) => !options.some((option) => option.name === name));
      return { base, missing, saved: within(unshared, base.all).length - missing.length };
    })
    .sort((a, b) => b.saved - a.saved);
  return best && best.saved >= WORTH_A_LINK.options ? best : undefined;
}

/** A group of several options that the command takes in full is linked by its title, and any other by the names of the options. */
function sharedParagraph(groups: OptionSource[], shared: OptionSource[]): string {
  const links = groups.map((group) => {
    const isComplete = shared.some(
      ({ title, options }) => title === group.title && options.length === group.options.length,
    );
    return linkTo(
      group,
      isComplete && group.options.length > 1
        ? group.title.replace(" options", "").toLowerCase()
        : namesOf(group.options),
    );
  });
  return links.length === 0 ? "" : `Shared options: ${links.join(", ")}.`;
}

/** Splits a command's parameters into those that it explains itself, and paragraphs that link to the others. */
export function splitOptions(
  { args, options }: Parameters,
  shared: OptionSource[],
  commands: CommandSource[],
): { own: Parameters; references: string[] } {
  const { base, missing = [] } = baseOf(options, shared, commands) ?? {};
  const hasSameArgs = args.length > 0 && isDeepStrictEqual(args, base?.args);
  const added = without(options, base?.all ?? []);
  const groups = assign(added, shared, () => true);
  const rest = without(added, optionsIn(groups));
  const others = assign(
    rest,
    commands,
    (explained) =>
      explained.length >= Math.max(WORTH_A_LINK.options, rest.length * WORTH_A_LINK.share) ||
      explained.some(({ meaning }) => meaning.split(" ").length >= WORTH_A_LINK.words),
  );
  const except = missing.length === 0 ? "" : `, except ${namesOf(missing)}`;
  const same = hasSameArgs ? " The arguments are the same too." : "";
  return {
    own: { args: hasSameArgs ? [] : args, options: without(rest, optionsIn(others)) },
    references: [
      base ? `Takes the options of ${linkTo(base)}${except}.${same}` : "",
      ...others.map((other) => `Options as in ${linkTo(other)}: ${namesOf(other.options)}.`),
      sharedParagraph(groups, shared),
    ],
  };
}
