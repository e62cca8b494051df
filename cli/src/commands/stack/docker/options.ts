import { invalid } from "@creel/shared/errors";
import type { Command } from "commander";

/** The options of a migration in either direction. */
export interface MigrationOptions {
  dockerProject?: string;
  dockerNode?: string;
  /** Read all project files from the node, ignoring local copies. */
  filesOnNode?: boolean;
  withConnected?: boolean;
  siteCheck?: boolean;
  acceptRisks?: boolean;
  yes?: boolean;
  detach?: boolean;
  json?: boolean;
}

/** Adds `flag`, which requests the migration, and the options that depend on it. */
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

/** Throws if a migration option is set. Called when `flag` is absent. */
export function refuseMigrationOptions(
  { dockerProject, dockerNode, withConnected, siteCheck }: MigrationOptions,
  flag: string,
): void {
  if (dockerProject !== undefined || dockerNode !== undefined)
    throw invalid(`--docker-project and --docker-node require ${flag}`);
  if (withConnected || siteCheck === false)
    throw invalid(`--with-connected and --no-site-check require ${flag}`);
}
