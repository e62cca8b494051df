// Task errors contain commands and the output of hooks and health checks, so only users who may read the logs
// see them.
import type { Scope } from "./scope.ts";

/** The placeholder for a value that the user may not see. */
export const HIDDEN = "<hidden>";

/** Matches the command in the runtime's error for a failed exec. The text may be truncated. */
const COMMAND = /\bexec: \\?".*/gs;

/**
 * Redacts an error: unchanged if `isOwn`, without the command for a viewer, and hidden for another stack's
 * deployer.
 */
export function redactedError({ user }: Scope, isOwn: boolean, text: string): string {
  if (isOwn || text === "") return text;
  return user.role === "viewer" ? text.replace(COMMAND, `exec: ${HIDDEN}`) : HIDDEN;
}

/** For a viewer, removes the commands from all strings in plain data. */
export function withoutCommands<T>({ user }: Scope, data: T): T {
  if (user.role !== "viewer" || data === undefined) return data;
  return JSON.parse(JSON.stringify(data), (_, value: unknown) =>
    typeof value === "string" ? value.replace(COMMAND, `exec: ${HIDDEN}`) : value,
  );
}
