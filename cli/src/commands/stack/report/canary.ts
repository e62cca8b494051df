import type { Canary } from "@creel/shared/api/canaries";
import type { Context } from "../../../context.ts";
import { onSameCluster } from "./next-command.ts";

/** The share that is suggested for a smaller canary. */
const NEXT_PERCENT = 50;

/** A subcommand of `creel stack` that reaches the same stack and cluster. */
export function stackCommand(
  context: Pick<Context, "environment" | "globalOptions">,
  verb: string,
  stack: string,
): string {
  const { environment } = context;
  if (!environment) return onSameCluster(context, `creel stack ${verb} ${stack}`);
  const command = `creel stack ${verb} -e ${environment.name}`;
  return environment.context === undefined ? onSameCluster(context, command) : command;
}

/** What a user can do with a canary that has its share. */
export function nextSteps(
  context: Pick<Context, "environment" | "globalOptions">,
  stack: string,
  { Percent }: Canary,
): string[] {
  const command = (verb: string): string => stackCommand(context, verb, stack);
  return [
    `To compare the versions: ${command("history")}`,
    ...(Percent < NEXT_PERCENT
      ? [`To raise the share:      ${command("promote")} --to ${NEXT_PERCENT}%`]
      : []),
    `To complete it:          ${command("promote")}`,
    `To roll it back:         ${command("rollback")}`,
  ];
}
