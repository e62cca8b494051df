import { fullName, loadCommand } from "../../../../cli/src/command.ts";
import { makeProgram } from "../../../../cli/src/program.ts";
import { anchorOf } from "../../anchor.mjs";
import { code, page, plain, table } from "./markdown.ts";
import { type OptionRow, type OptionSource, SHARED_OPTIONS, splitOptions } from "./shared-options.ts";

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

/** Blocks of the help whose lines are indented become code. An example that is only the command's name is left out. */
function afterwordBlocks(command: Command): string[] {
  return afterword(command)
    .split(/\n\n+/)
    .flatMap((block) => {
      const lines = block
        .split("\n")
        .filter((line) => line !== "Examples:" && line.trim() !== fullName(command));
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

function optionTable(options: OptionRow[]): string {
  const rows = options.map(({ flags, meaning }) => [code(flags), plain(meaning)]);
  return rows.length === 0 ? "" : table(["option", "meaning"], rows);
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

/** With its aliases: `creel image ls`, `creel image list`. */
const fullNames = (command: Command): string[] =>
  [command.name(), ...command.aliases()].map((name) => fullName(command).replace(/\S+$/, name));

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

const INTRODUCTION = `This page has the help of every command. [The command line](cli.md) explains what all commands share.

A command's section names all of its options. Those that it shares with other commands follow its table, and link to their
explanation. \`creel COMMAND --help\` prints them all in full.`;

/** The page of all commands and their options. */
export async function commandsPage(): Promise<string> {
  const program = makeProgram();
  const [, ...inPageOrder] = await withDescendants(program);
  const all = inPageOrder.toSorted((a, b) => Number(isDerived(a)) - Number(isDerived(b)));
  const originals = originalsOf(all);
  const shared = sharedSections(all);
  const isOriginal = (command: Command): boolean => originals.get(command) === command;
  const sources: OptionSource[] = [];
  const optionBlocks = new Map<Command, string[]>();
  for (const command of all.filter(isOriginal)) {
    const { own, references } = splitOptions(optionsOf(command), shared, sources);
    sources.push({ title: fullName(command), options: own });
    optionBlocks.set(command, [optionTable([...argumentsOf(command), ...own]), ...references]);
  }
  const section = (command: Command): string[] => {
    const aliases = all
      .filter((each) => originals.get(each) === command)
      .flatMap((each) => (each === command ? each.aliases() : fullNames(each)))
      .map(code)
      .join(", ");
    const hasArguments = !/^(\[options\])? ?(COMMAND)?$/.test(command.usage());
    return [
      `${command.parent === program ? "##" : "###"} ${fullName(command)}`,
      `${sentence(command.description())}${aliases && ` Also called ${aliases}.`}`,
      hasArguments ? `Usage: ${code(`${fullName(command)} ${command.usage()}`)}` : "",
      ...subcommandBlocks(command, originals),
      ...(optionBlocks.get(command) ?? []),
      ...afterwordBlocks(command),
    ];
  };
  return page("Commands", "cli/src/command-tree.ts", [
    INTRODUCTION,
    table(
      ["command", "description"],
      shown(program).map((child) => [link(originals.get(child) ?? child, child.name()), summaryOf(child)]),
    ),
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
