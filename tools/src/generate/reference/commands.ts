import { fullName, loadCommand } from "../../../../cli/src/command.ts";
import { makeProgram } from "../../../../cli/src/program.ts";
import { anchorOf } from "../../anchor.mjs";
import { dockerOptionsOf } from "./docker-options.ts";
import { code, page, plain, table } from "./markdown.ts";
import {
  type CommandSource,
  type OptionRow,
  type OptionSource,
  SHARED_OPTIONS,
  splitOptions,
} from "./shared-options.ts";

type Command = ReturnType<typeof makeProgram>;

const shown = (parent: Command): Command[] => parent.createHelp().visibleCommands(parent);
/** For an old name or an unsupported command, the summary says it all. */
const hasSection = (command: Command): boolean => !/^(Renamed|Unsupported) /.test(command.helpGroup());
const link = (command: Command, text = fullName(command)): string =>
  `[${code(text)}](#${anchorOf(fullName(command))})`;
const sentence = (text: string): string =>
  plain(text.charAt(0).toUpperCase() + text.slice(1)).replace(/\.?$/, ".");

/** The command and all below it, with their definitions loaded. */
async function withDescendants(command: Command): Promise<Command[]> {
  const all = [await loadCommand(command)];
  for (const child of shown(command).filter(hasSection))
    for (const each of await withDescendants(child)) all.push(each);
  return all;
}

/** What the help has below the options. */
function afterword(command: Command): string {
  let text = "";
  command.configureOutput({ writeOut: (written) => (text += written) });
  command.outputHelp();
  return text.slice(command.helpInformation().length).trim();
}

/** Such as `web` or `shop.example`, but not a replica such as `web.2`. */
const PLAIN_NAME = "[a-z][\\w-]*(?:\\.[a-z]+)*";
/** Options that work alike in all commands, with their values. The introduction has an example. */
const USUAL_OPTIONS = / (--json|(--format|-f) (json|'[^']*')|--filter \S+|-e (production|staging))(?= |$)/g;

/**
 * Whether an example says no more than the command's arguments and options: besides the usual options, it has only plain names
 * and one option. Without any option, only the first counts, since the others show another kind of argument.
 */
function isObvious(command: Command, line: string, isFirst: boolean): boolean {
  const rest = line.replace(USUAL_OPTIONS, "");
  const pattern = `^ +${fullName(command)}(?: (-[\\w-]+)(?: \\d+[a-z]?)?)?( (?!self)${PLAIN_NAME})*$`;
  const match = new RegExp(pattern).exec(rest);
  if (!match) return false;
  const [, flag, name] = match;
  if (!flag) return isFirst || !name || rest !== line;
  const option = command.options.find((each) => [each.long, each.short].includes(flag));
  // top-level commands are the ones in daily use, so they keep their examples of values
  return option !== undefined && (!option.required || Boolean(command.parent?.parent));
}

/** Blocks of the help whose lines are indented become code. Obvious examples are left out, and so are those already `seen`. */
function afterwordBlocks(command: Command, seen: Set<string>): string[] {
  const isNew = (line: string): boolean => {
    const example = line.replace("creel plan ", "creel ");
    return !line.startsWith("  ") || (!seen.has(example) && Boolean(seen.add(example)));
  };
  return afterword(command)
    .split(/\n\n+/)
    .flatMap((block) => {
      const lines = block
        .split("\n")
        .filter((line) => line !== "Examples:" && isNew(line))
        .filter((line, i) => !isObvious(command, line, i === 0));
      const indented = lines.filter((line) => line.startsWith("  "));
      return [
        plain(lines.filter((line) => !indented.includes(line)).join(" ")),
        indented.map((line) => `  ${line}`).join("\n"),
      ];
    });
}

function optionsOf(command: Command): OptionRow[] {
  const help = command.createHelp();
  return help
    .visibleOptions(command)
    .filter(({ long }) => long !== "--help")
    .map((each) => ({
      name: each.long ?? each.flags,
      flags: each.flags,
      meaning: help.optionDescription(each),
    }));
}

/** The arguments that have a description. */
function argumentsOf(command: Command): OptionRow[] {
  const help = command.createHelp();
  return help
    .visibleArguments(command)
    .map((each) => ({ name: each.name(), flags: each.name(), meaning: help.argumentDescription(each) }))
    .filter(({ meaning }) => meaning !== "");
}

/** Options that are ignored or unsupported for the same reason share a row. */
function optionTable(options: OptionRow[]): string {
  const alike = Map.groupBy(options, (each) =>
    /^(ignored|not supported)/.test(each.meaning) ? each.meaning : each,
  );
  const rows = [...alike.values()].map((same) => [
    same.map(({ flags }) => code(flags)).join(", "),
    plain(same[0]?.meaning),
  ]);
  return rows.length === 0 ? "" : table(["option", "meaning"], rows);
}

/** The command's options that are as in Docker. */
function asInDocker(command: Command): OptionRow[] {
  const [names, options] = [dockerOptionsOf(fullName(command)), optionsOf(command)];
  const stray = names.find((name) => !options.some((option) => option.name === name));
  if (stray) throw new Error(`${fullName(command)} has no option ${stray}: correct docker-options.ts`);
  return options.filter(({ name }) => names.includes(name));
}

function dockerList(command: Command, options: OptionRow[]): string {
  const flags = options.map((option) => code(option.flags.replace(/ [<[].*/, ""))).join(", ");
  return flags && `As in ${code(fullName(command).replace("creel", "docker"))}: ${flags}.`;
}

/** These repeat other commands, so they refer to those and not the other way round. */
const isDerived = (command: Command): boolean => /^creel (plan|compose) /.test(fullName(command));

/** Maps each command to the one whose section describes it: of those with the same help, the one with the fewest words. */
function originalsOf(commands: Command[]): Map<Command, Command> {
  const depth = (command: Command): number => fullName(command).split(" ").length;
  const byHelp = Map.groupBy(
    commands.toSorted((a, b) => depth(a) - depth(b)),
    (each) =>
      JSON.stringify([each.description(), each.usage(), argumentsOf(each), optionsOf(each), afterword(each)]),
  );
  return new Map(
    [...byHelp.values()].flatMap((same) => same.map((each) => [each, same[0] ?? each] as const)),
  );
}

function sharedSections(commands: Command[]): OptionSource[] {
  return SHARED_OPTIONS.map(({ title, command, names }) => {
    const available = commands.filter((each) => fullName(each) === command).flatMap(optionsOf);
    const options = names.map((name) => {
      const option = available.find((each) => each.name === name);
      if (!option) throw new Error(`${command} has no option ${name}: correct SHARED_OPTIONS`);
      return option;
    });
    return { title, options };
  });
}

const summaryOf = (command: Command): string => plain(command.summary() || command.description());

/** Links to a group's commands, and a table of those without a section. */
function subcommandBlocks(group: Command, originals: Map<Command, Command>): string[] {
  const links = shown(group)
    .filter(hasSection)
    .map((child) => link(originals.get(child) ?? child, child.name()));
  const others = shown(group)
    .filter((child) => !hasSection(child))
    .map((child) => [code(child.name()), summaryOf(child)]);
  return [
    links.length === 0 ? "" : `Commands: ${links.join(", ")}.`,
    others.length === 0 ? "" : table(["command", "description"], others),
  ];
}

/** The groups of `creel --help`. Each command's description is in its section. */
function indexBlocks(program: Command, originals: Map<Command, Command>): string[] {
  const linkTo = (child: Command): string => link(originals.get(child) ?? child, child.name());
  const groups = Map.groupBy(shown(program), (child) => child.helpGroup());
  return [[...groups].map(([title, members]) => `- ${title} ${members.map(linkTo).join(", ")}`).join("\n")];
}

/** The introduction explains these once. */
const USUAL_ALIASES: Record<string, string> = { ls: "list", rm: "remove" };

/** With the aliases that the introduction does not explain. */
function namesOf(command: Command): string[] {
  const usual = USUAL_ALIASES[command.name()];
  if (usual && command.parent?.parent && !isDerived(command) && !command.aliases().includes(usual))
    throw new Error(`${fullName(command)} has no alias ${usual}: add it, or correct INTRODUCTION`);
  return [command.name(), ...command.aliases().filter((alias) => alias !== usual)];
}

const INTRODUCTION = `This page has the help of every command. [The command line](cli.md) explains what all commands share.

Options that a command shares with others follow its table, and link to their explanation. Long lists of options that work as in
Docker are only named. \`creel COMMAND --help\` explains them all, and has more examples.

In every group except \`compose\` and \`plan\`, you can write \`list\` for \`ls\` and \`remove\` for \`rm\`. Lists and \`inspect\` take
[filters and templates](cli.md#output-formats) as in Docker:

    creel node ls --filter role=manager --format '{{.Hostname}} {{.ManagerStatus}}'
    creel service inspect -f '{{json .Spec.Mode}}' web`;

/** The page of all commands and their options. */
export async function commandsPage(): Promise<string> {
  const program = makeProgram();
  const [, ...inPageOrder] = await withDescendants(program);
  const all = inPageOrder.toSorted((a, b) => Number(isDerived(a)) - Number(isDerived(b)));
  const originals = originalsOf(all);
  const shared = sharedSections(all);
  const isOriginal = (command: Command): boolean => originals.get(command) === command;
  const sources: CommandSource[] = [];
  const examples = new Set<string>();
  const details = new Map<Command, string[]>();
  for (const command of all.filter(isOriginal)) {
    const listed = asInDocker(command);
    const others = optionsOf(command).filter(({ name }) => !listed.some((each) => each.name === name));
    const args = argumentsOf(command);
    const { own, references } = splitOptions({ args, options: others }, shared, sources);
    const options = [...own.options, ...listed];
    sources.push({ title: fullName(command), args, options, all: optionsOf(command) });
    details.set(command, [
      optionTable([...own.args, ...own.options]),
      dockerList(command, listed),
      ...references,
      ...afterwordBlocks(command, examples),
    ]);
  }
  const section = (command: Command): string[] => {
    const aliases = all
      .filter((each) => originals.get(each) === command)
      .flatMap((each) =>
        each === command
          ? namesOf(each).slice(1)
          : namesOf(each).map((name) => fullName(each).replace(/\S+$/, name)),
      )
      .map(code)
      .join(", ");
    const args = command
      .usage()
      .replace(/^\[options\] ?/, "")
      .replace(/^COMMAND$/, "");
    return [
      `${command.parent === program ? "##" : "###"} ${fullName(command)}`,
      `${sentence(command.description())}${aliases && ` Also called ${aliases}.`}`,
      args && `Arguments: ${code(args)}`,
      ...subcommandBlocks(command, originals),
      ...(details.get(command) ?? []),
    ];
  };
  return page("Commands", "cli/src/command-tree/", [
    INTRODUCTION,
    ...indexBlocks(program, originals),
    "## Options before the command",
    optionTable(optionsOf(program)),
    "## Shared options",
    ...shared.flatMap(({ title, options }) => [`### ${title}`, optionTable(options)]),
    ...inPageOrder.filter(isOriginal).flatMap(section),
  ]);
}

/** The options of each command that the page must cover, by the command's full name. */
export async function optionsByCommand(): Promise<Map<string, OptionRow[]>> {
  const [, ...all] = await withDescendants(makeProgram());
  return new Map(all.map((command) => [fullName(command), optionsOf(command)]));
}

/** Every command, hidden ones included, with its long options. */
export async function allCommands(
  from: Command = makeProgram(),
): Promise<{ path: string; flags: string[] }[]> {
  const { commands, options } = await loadCommand(from);
  if (commands.length > 0) return (await Promise.all(commands.map((each) => allCommands(each)))).flat();
  return [{ path: fullName(from), flags: options.flatMap(({ long }) => long ?? []) }];
}
