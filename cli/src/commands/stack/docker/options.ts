import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";

/** The options of a migration in either direction. */
export interface MigrationOptions {
  dockerProject?: string;
  dockerNode?: string;
  /** Reads all files of `project` from its node, whatever this machine has. */
  filesOnNode?: boolean;
  withConnected?: boolean;
  siteCheck?: boolean;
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
    .option(
      "--with-connected",
      `with ${flag}: also migrate the projects that share networks or volumes with this one`,
    )
    .option("--no-site-check", `with ${flag}: do not require that websites respond as before`)
    .option("--accept-risks", "continue despite migration risks, or with outdated data after a migration");
}

/** Refuses them without that flag. */
export function refuseMigrationOptions(
  { dockerProject, dockerNode, withConnected, siteCheck }: MigrationOptions,
  flag: string,
): void {
  if (dockerProject !== undefined || dockerNode !== undefined)
    throw invalid(`--docker-project and --docker-node require ${flag}`);
  if (withConnected || siteCheck === false)
    throw invalid(`--with-connected and --no-site-check require ${flag}`);
}
