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
        indented.length === 0 ? "" : ["```", ...indented.map((line) => line.slice(2)), "```"].join("\n"),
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

function sharedSections(commands: Command[]): (OptionSource & { title: string })[] {
  return SHARED_OPTIONS.map(({ title, command, names }) => {
    const available = commands.filter((each) => fullName(each) === command).flatMap(optionsOf);
    const options = names.map((name) => {
      const option = available.find((each) => each.name === name);
      if (!option) throw new Error(`${command} has no option ${name}: correct SHARED_OPTIONS`);
      return option;
    });
    return { title, options, link: `[${title.replace(" options", "")}](#${anchorOf(title)})`, minimum: 1 };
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
    others.length === 0 ? "" : table(["command", "use instead"], others),
  ];
}

/** A command links to an earlier one if they have at least this many options in common. */
const MINIMUM_IN_COMMON = 3;

const INTRODUCTION = `This page has the help of every command. [The command line](cli.md) explains what all commands share.

A command's section names all of its options. Those in its table are explained there. Those in the list below the table are explained
where the link leads: under [Shared options](#shared-options), or at another command. \`creel COMMAND --help\` prints them all in full.`;

/** The page of all commands and their options. */
export async function commandsPage(): Promise<string> {
  const program = makeProgram();
  const [, ...all] = await withDescendants(program);
  const originals = originalsOf(all);
  const shared = sharedSections(all);
  const sources: OptionSource[] = [...shared];
  const sections: string[] = [];
  for (const command of all.filter((each) => originals.get(each) === each)) {
    const { own, references } = splitOptions(optionsOf(command), sources);
    sources.push({ link: `As in ${link(command)}`, options: own, minimum: MINIMUM_IN_COMMON });
    const aliases = all
      .filter((each) => originals.get(each) === command)
      .flatMap((each) => (each === command ? each.aliases() : fullNames(each)))
      .map(code)
      .join(", ");
    const hasArguments = !/^(\[options\])? ?(COMMAND)?$/.test(command.usage());
    sections.push(
      `${command.parent === program ? "##" : "###"} ${fullName(command)}`,
      `${sentence(command.description())}${aliases && ` Also called ${aliases}.`}`,
      hasArguments ? `Usage: ${code(`${fullName(command)} ${command.usage()}`)}` : "",
      ...subcommandBlocks(command, originals),
      optionTable([...argumentsOf(command), ...own]),
      references.join("\n"),
      ...afterwordBlocks(command),
    );
  }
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
    ...sections,
  ]);
}

/** Every command, hidden ones included, with its long options. */
export async function allCommands(
  from: Command = makeProgram(),
): Promise<{ path: string; flags: string[] }[]> {
  const { commands, options } = await loadCommand(from);
  if (commands.length > 0) return (await Promise.all(commands.map((each) => allCommands(each)))).flat();
  return [{ path: fullName(from), flags: options.flatMap(({ long }) => long ?? []) }];
}
