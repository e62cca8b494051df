// Rules that apply to the options of every command, after the command has defined its own.
import { invalid } from "@creel/shared/errors";
import { type Command, Option } from "commander";
import { fullName } from "../command.ts";
import { environmentOption } from "../environments/option.ts";
import { isScoped } from "../scope/arguments.ts";

/** Docker Compose's spellings of Creel's options. */
const ALIASES = { "--project": "--project-name <name>", "--no-TTY": "--no-tty" };
/** Options with a `<file>` that is written, or that must be on disk. */
const NOT_INPUTS = ["--output", "--cidfile", "--iidfile", "--package"];

const find = (command: Command, flag: string): Option | undefined =>
  command.options.find(({ long }) => long === flag);

/** Adds the conventional options, aliases and checks to a command. */
export function applyConventions(command: Command): void {
  if (!find(command, "--environment") && isScoped(command)) environmentOption(command);
  addJsonSpellings(command);
  addAliases(command);
  allowStdin(command);
}

/** A command that defines `--json` or `--format` accepts both, and reads only the one that it defined. */
function addJsonSpellings(command: Command): void {
  // its --format is the webhook's payload format
  if (fullName(command) === "creel alert add") return;
  const [json, format] = [find(command, "--json"), find(command, "--format")];
  if (format && !json)
    command
      .option("--json", "same as --format json")
      .on("option:json", () => command.setOptionValueWithSource("format", "json", "cli"));
  if (json && !format)
    command
      .addOption(new Option("--format <format>", "output format").choices(["table", "json"]))
      .on("option:format", (value: string) =>
        command.setOptionValueWithSource("json", value === "json", "cli"),
      );
}

function addAliases(command: Command): void {
  for (const [flag, aliasFlags] of Object.entries(ALIASES)) {
    const option = find(command, flag);
    if (!option) continue;
    const alias = new Option(aliasFlags).hideHelp();
    command
      .addOption(alias)
      .on(`option:${alias.name()}`, (value?: string) =>
        command.setOptionValueWithSource(option.attributeName(), value ?? !option.negate, "cli"),
      );
  }
}

/** Documents `-` for input files, and rejects a second one: both would get the same data. */
function allowStdin(command: Command): void {
  const inputs = command.options.filter(
    ({ flags, long = "" }) => flags.endsWith("<file>") && !NOT_INPUTS.includes(long),
  );
  if (inputs.length === 0) return;
  for (const option of inputs) option.description += "; - reads stdin";
  command.hook("preAction", () => {
    const readers = [
      ...inputs.flatMap((option) =>
        [command.getOptionValue(option.attributeName())]
          .flat()
          .flatMap((path) => (path === "-" ? option.long : [])),
      ),
      ...command.registeredArguments.flatMap((argument, i) =>
        argument.name() === "file" && command.processedArgs[i] === "-" ? "the file argument" : [],
      ),
    ];
    if (readers.length > 1)
      throw invalid(`stdin can be read only once, but ${readers.join(" and ")} are set to -`);
  });
}
