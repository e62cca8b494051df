import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";

/** The options of a migration in either direction. */
export interface MigrationOptions {
  dockerProject?: string;
  dockerNode?: string;
  /** Reads all files of `project` from its node, whatever this machine has. */
  filesOnNode?: boolean;
  acceptRisks?: boolean;
  yes?: boolean;
  detach?: boolean;
  json?: boolean;
}

/** Adds them. `flag`: the option that asks for the migration. */
export function migrationOptions(command: Command, flag: string, description: string): Command {
  return command
    .option(flag, description)
    .option("--docker-project <name>", `with ${flag}: Docker's name for the project or stack, if it differs`)
    .option(
      "--docker-node <node>",
      `with ${flag}: the node that runs the Compose project, if there are several`,
    )
    .option("--accept-risks", "continue despite migration risks, or with outdated data after a migration");
}

/** Refuses them without that flag. */
export function refuseMigrationOptions({ dockerProject, dockerNode }: MigrationOptions, flag: string): void {
  if (dockerProject !== undefined || dockerNode !== undefined)
    throw invalid(`--docker-project and --docker-node require ${flag}`);
}
