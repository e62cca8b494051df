// Many commands exist in both Docker and Docker Compose. Docker's meaning is tried first; this file handles its failures.
import { type Command, CommanderError } from "commander";
import { loadCommand, subcommand } from "../command.ts";
import { isInProject, servicesInProject } from "../environments/current-project.ts";
import { Exit } from "../error.ts";
import { EQUIVALENTS } from "./compose-verbs.ts";

/** Only these are retried on the project implicitly: `restart $NAMES` with an empty variable must not restart everything. */
const READ_ONLY = ["ps", "logs", "config"];
/** These commands already have Compose's meaning. */
const SAME_AS_COMPOSE = ["up", "down", "version"];
const SYNTAX_ERRORS = /^commander\.(unknownOption|unknownCommand|missingArgument|excessArguments|help)$/;
const PROJECT_OPTION = /unknown option '(-p|--project|--project-name|--project-directory)['=]/;
/** The exit code of `run` if it could not create the container. */
const NOT_CREATED = 125;

/** How to handle a failed command: retry it as `creel compose`, or print a hint after its error. */
export interface Fallback {
  retry?: boolean;
  hint?: string;
}

/** Decides whether the user may have meant Compose's command. Only lines that did not parse, and so did nothing, are retried. */
export async function composeFallback(program: Command, verb: string, error: unknown): Promise<Fallback> {
  const compose = subcommand(program, "compose");
  if (!compose || SAME_AS_COMPOSE.includes(verb) || !subcommand(await loadCommand(compose), verb)) return {};
  const command = subcommand(program, verb);
  const hint = `For the services of this Compose project, ${EQUIVALENTS.get(verb) ?? `use creel compose ${verb}`}`;
  if (error instanceof CommanderError) {
    if (!SYNTAX_ERRORS.test(error.code)) return {};
    if (!command) return { retry: true };
    // a command of the group, such as `config ls`
    if (command.commands.length > 0 && /^\w/.test(command.args[0] ?? ""))
      return servicesInProject().includes(command.args[0] ?? "") && !subcommand(command, command.args[0])
        ? { retry: true }
        : {};
    if (PROJECT_OPTION.test(error.message)) return { retry: true };
    return isInProject() ? { retry: READ_ONLY.includes(verb), hint } : {};
  }
  const takesNoService =
    verb === "run"
      ? error instanceof Exit && error.status === NOT_CREATED
      : ["stop", "start"].includes(verb) || (EQUIVALENTS.has(verb) && !["top", "kill"].includes(verb));
  if (!takesNoService) return {};
  const services = servicesInProject();
  return [command?.processedArgs[0]].flat().some((name) => services.includes(name)) ? { hint } : {};
}
