// The errors of tasks have the output of hooks and health checks, and commands. They are for those who may read the logs.
import type { Scope } from "./scope.ts";

/** What stands for a value that the user may not see. */
export const HIDDEN = "<hidden>";

/** As the runtime names a command that it cannot run. The text may have been cut off. */
const COMMAND = /\bexec: \\?".*/gs;

/** An error as the user sees it: whole if `isOwn`, for a viewer without the command, and for another stack's deployer not at all. */
export function shownError({ user }: Scope, isOwn: boolean, text: string): string {
  if (isOwn || text === "") return text;
  return user.role === "viewer" ? text.replace(COMMAND, `exec: ${HIDDEN}`) : HIDDEN;
}

/** For a viewer, plain data without the commands in any of its texts. */
export function withoutCommands<T>({ user }: Scope, data: T): T {
  if (user.role !== "viewer" || data === undefined) return data;
  return JSON.parse(JSON.stringify(data), (_, value: unknown) =>
    typeof value === "string" ? value.replace(COMMAND, `exec: ${HIDDEN}`) : value,
  );
}
