// The options, checks and messages that `cluster restore` and `cluster recover` share.

import { invalid, messageOf } from "@creel/shared/errors";
import type { Command } from "commander";
import type { Context } from "../../context.ts";
import { DaemonError } from "../../error.ts";
import { plural } from "../../output/format.ts";
import type { Client } from "../../rest/client.ts";

export interface RestoringOptions {
  rehearse?: boolean;
  allowOutgoing?: boolean;
  force?: boolean;
}

/** Adds the {@link RestoringOptions}. */
export function restoringOptions(command: Command): Command {
  return command
    .option(
      "--rehearse",
      "recovery drill: keep the repository read-only, block the tasks' outgoing traffic, and disable schedules, alerts and certificate requests",
    )
    .option("--allow-outgoing", "with --rehearse: let tasks connect to hosts outside the cluster")
    .option("--force", "restore even if a manager of the original cluster answers");
}

/** Throws if the options contradict each other. */
export function checkRestoringOptions({ rehearse, allowOutgoing }: RestoringOptions): void {
  if (allowOutgoing && !rehearse) throw invalid("--allow-outgoing needs --rehearse");
}

/** What a rehearsal does not do. */
export function rehearsalText(blocksOutgoing: boolean | undefined): string {
  const traffic = blocksOutgoing ? "Its tasks have no outgoing traffic." : "Its tasks can reach other hosts.";
  return `This is a rehearsal: the repository is read-only, and schedules, alerts and certificate requests are disabled. ${traffic}`;
}

/** Lists the users and logins of a restored cluster. The restore has succeeded, so a failure is only a warning. */
export async function printAccess({ client, print, warn }: Context): Promise<void> {
  try {
    for (const line of await accessLines(client)) print(line);
  } catch (error) {
    warn(`Warning: cannot list who has access (${messageOf(error)}): run creel user ls`);
  }
}

async function accessLines(client: Client): Promise<string[]> {
  const users = await client.call("GET /creel/users");
  const logins = await client.call("GET /creel/dashboard/logins").catch((error: unknown) => {
    // the dashboard is not published
    if (error instanceof DaemonError && error.status === 404) return [];
    throw error;
  });
  const lines = users.map(({ Name, Role, Stacks, ExpiresAt }) => {
    const own = logins.filter(({ User }) => User === Name);
    return [
      `  ${Name}: ${Role}${Stacks.length > 0 ? ` of ${Stacks.join(", ")}` : ""}`,
      ...(Date.parse(ExpiresAt) <= Date.now() ? ["expired"] : []),
      ...(own.length > 0 ? [plural(own.length, "dashboard login")] : []),
    ].join("; ");
  });
  return [
    lines.length > 0 ? "These users have access, as at the time of the backup:" : "The backup has no users.",
    ...lines,
    "The backup's join tokens and node certificates are valid too. Revoke again what you have revoked since.",
  ];
}
