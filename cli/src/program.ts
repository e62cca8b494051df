import { VERSION } from "@creel/shared/version";
import { type Command, Option, type OutputConfiguration } from "commander";
import { type Bind, fullName, loadCommand, loadLater, subcommand } from "./command.ts";
import type { CommandEntry, CommandGroup } from "./command-tree/entry.ts";
import { groups } from "./command-tree/groups.ts";
import { topLevelCommands } from "./command-tree/top-level.ts";
import type { makeContext } from "./context.ts";
import { applyConventions } from "./conventions/options.ts";
import { enableDebugging } from "./debug.ts";
import type { GlobalOptions } from "./global-options.ts";
import { groupHelp } from "./help-groups.ts";
import { addForeignOptions } from "./options/foreign.ts";
import { DockerCommand } from "./options/switches.ts";

/**
 * The whole command line, in Docker's grammar. A command's file is loaded when the command is used or its help is shown.
 * Errors are thrown; nothing here ends the process.
 */
export function makeProgram(output: OutputConfiguration = {}, contextFor?: typeof makeContext): Command {
  const program: Command = new DockerCommand("creel")
    .configureOutput(output)
    .description("deploy Compose projects and run containers on one machine or a cluster")
    .option("-H, --host <address>", "daemon address: ssh://USER@HOST, unix://PATH or tcp://HOST:PORT")
    .option("-c, --context <name>", "context to use (see creel context)")
    .option("-e, --environment <name>", "environment from creel.yaml; selects the context, stack and files")
    .option("--preview <name>", "preview environment to use, such as a branch name")
    .option("--config <dir>", "directory for contexts, credentials and config.json (default: ~/.docker)")
    .option("-D, --debug", "log API requests and SSH commands")
    .addOption(
      new Option("-l, --log-level <level>", "log level; debug is the same as --debug").choices([
        "debug",
        "info",
        "warn",
        "error",
        "fatal",
      ]),
    )
    // Credential helpers inherit the variable.
    .on("option:config", (dir: string) => (process.env.DOCKER_CONFIG = dir))
    .on("option:debug", enableDebugging)
    .on("option:log-level", (level: string) => level === "debug" && enableDebugging())
    .option("--tls", "use TLS without verifying the daemon's certificate")
    .option("--tlsverify", "use TLS and verify the daemon's certificate")
    .option("--tlscacert <file>", "CA certificate that signed the daemon's certificate")
    .option("--tlscert <file>", "TLS client certificate")
    .option("--tlskey <file>", "TLS client key")
    .version(`Creel version ${VERSION}`, "-v, --version")
    .enablePositionalOptions()
    .showSuggestionAfterError()
    .exitOverride()
    .hook("preSubcommand", async (_, child) => void (await loadCommand(child)))
    .helpCommand(false)
    .addHelpText("after", "\nRun creel COMMAND --help for more information on a command.");
  const bind: Bind =
    (action) =>
    async (...args) => {
      const newContext = contextFor ?? (await import("./context.ts")).makeContext;
      // commander's last argument is the command
      const command = args.at(-1) as Command;
      let context = newContext(program.opts<GlobalOptions>(), program);
      const named = { ...context.globalOptions, ...command.opts() };
      if ((named.environment ?? named.preview) !== undefined)
        context = await (await import("./commands/stack/environment.ts")).enterEnvironment(context, command);
      else {
        const implied = await (await import("./implied-environment.ts")).impliedEnvironment(context, command);
        if (implied) {
          context.warn(`Using environment ${implied.name}`);
          context = (await import("./commands/stack/environment.ts")).contextOf(implied, context);
        }
      }
      if (context.environment) {
        const { scopeCommand } = await import("./scope/command.ts");
        return await action(...(await scopeCommand(context, context.environment, command, args)));
      }
      const { runWithFullNames } = await import("./short-names.ts");
      await runWithFullNames(context, command, args, (full) => action(context, ...full));
    };
  for (const entry of topLevelCommands) addCommand(program, entry, bind);
  addHelp(program);
  for (const group of groups) addGroup(program, group, bind);
  groupHelp(program);
  return program;
}

function addGroup(parent: Command, { name, summary, commands, footer }: CommandGroup, bind: Bind): Command {
  const group = withErrorHandling(parent.command(name).description(summary));
  group.usage("COMMAND").enablePositionalOptions().helpCommand(false);
  if (footer !== undefined) group.addHelpText("after", `\n${footer}`);
  loadLater(group, () => {
    for (const child of commands) {
      if ("load" in child) addCommand(group, child, bind);
      else addGroup(group, child, bind);
    }
  });
  return group;
}

function addCommand(parent: Command, entry: CommandEntry, bind: Bind): Command {
  const command = withErrorHandling(
    parent
      .command(entry.name, { hidden: entry.hidden ?? false, isDefault: entry.isDefault ?? false })
      .summary(entry.summary),
  );
  command.description(entry.summary);
  if (entry.heading !== undefined) command.helpGroup(entry.heading);
  if (entry.alias !== undefined) command.aliases(entry.alias.split(" "));
  loadLater(command, async () => {
    const define = await entry.load();
    define(command, bind);
    applyConventions(command);
    // commander sets these defaults before it calls the hook that loads the command
    for (const option of command.options)
      if (
        option.negate &&
        !command.options.some((other) => other.long === option.long!.replace("--no-", "--"))
      )
        command.setOptionValueWithSource(option.attributeName(), true, "default");
    addForeignOptions(command);
  });
  return command;
}

/** Adds `creel help`. Commander's own help command does not reach nested commands such as `service scale`. */
function addHelp(program: Command): void {
  withErrorHandling(program.command("help").summary("show help for a command"))
    .description("show help for a command")

    .argument("[command...]")
    .action(async (names: string[]) => {
      let command = program;
      for (const name of names) {
        const child = subcommand(command, name);
        if (child === undefined) return command.error(`error: unknown command '${name}'`);
        command = await loadCommand(child);
      }
      command.outputHelp();
    })
    .addHelpText("after", "\nExamples:\n  creel help service scale");
}

function withErrorHandling(command: Command): Command {
  return command
    .exitOverride()
    .showSuggestionAfterError()
    .showHelpAfterError(`see '${fullName(command)} --help'`)
    .hook("preSubcommand", async (_, child) => void (await loadCommand(child)));
}
