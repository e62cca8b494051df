// Docker Compose takes the project's options before the command: `-f prod.yaml -p shop up`. Commander expects them after it.
import { type Command, Option } from "commander";
import { fullName, loadCommand, subcommand } from "../command.ts";
import { resolvesOwnStack } from "../scope/arguments.ts";

const optionsOf = (...all: string[]): Option[] => all.map((flags) => new Option(flags));
const PROJECT = optionsOf(
  "-f, --file <file>",
  "-p, --project <name>",
  "--project-name <name>",
  "--project-directory <dir>",
  "--profile <name>",
  "--env-file <file>",
);
const DRY_RUN = new Option("--dry-run");
const PROGRESS = new Option("--progress <type>");
const IGNORED = optionsOf("--ansi <when>", "--parallel <n>", "--compatibility");

/** A command line whose options are where commander expects them. */
export interface CommandLine {
  /** Creel's global options. */
  globals: string[];
  /** The command's name, and everything after it. */
  words: string[];
}

/** Moves Compose's leading options behind the command's name. They also select Compose's meaning of `ps`, `run` and so on. */
export async function normalize(program: Command, args: string[]): Promise<CommandLine> {
  const known = [...program.options, ...PROJECT, DRY_RUN, PROGRESS, ...IGNORED];
  const rest = [...args];
  const globals: string[] = [];
  const project: string[] = [];
  const dryRun: string[] = [];
  const path: string[] = [];
  for (let word = rest[0]; word !== undefined; word = rest[0]) {
    if (word === "compose" && path.length === 0) {
      path.push(word);
      rest.shift();
      continue;
    }
    const [, flag, attached] = /^(--[\w-]+)(?:=(.*))?$/s.exec(word) ?? /^(-\w)(?:=?(.+))?$/s.exec(word) ?? [];
    const option = known.find(({ long, short }) => flag !== undefined && (flag === long || flag === short));
    const length = option?.required && attached === undefined ? 2 : 1;
    if (!option || rest.length < length) break;
    const taken = rest.splice(0, length);
    if (PROJECT.includes(option)) project.push(`${option.long}=${attached ?? taken[1]}`);
    else if (option === DRY_RUN) dryRun.push(word);
    else if (option === PROGRESS) process.env.COMPOSE_PROGRESS = attached ?? taken[1];
    else if (!IGNORED.includes(option)) for (const each of taken) globals.push(each);
  }
  if (project.length + dryRun.length === 0) return { globals, words: [...path, ...rest] };

  const compose = await loadCommand(subcommand(program, "compose") ?? program);
  if (path.length === 0 && project.length > 0 && subcommand(compose, rest[0])) path.push("compose");
  let command = path.length > 0 ? compose : program;
  for (let child = subcommand(command, rest[0]); child; child = subcommand(command, rest[0])) {
    command = await loadCommand(child);
    path.push(command.name());
    rest.shift();
  }
  // commander then reports the unknown command, or else these options
  if (command.commands.length > 0 && /^\w/.test(rest[0] ?? "")) path.push(rest.shift() ?? "");
  // the command's own --file or --env-file would mean something else
  else if (project.length > 0 && path[0] !== "compose" && !resolvesOwnStack(command))
    command.error(`error: '${fullName(command)}' does not take the Compose option ${project[0]}`, {
      code: "commander.unknownOption",
    });
  return { globals, words: [...path, ...project, ...dryRun, ...rest] };
}
