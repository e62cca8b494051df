import { CommanderError, InvalidArgumentError } from "commander";
import { Exit, errorText } from "./error.ts";
import { terminalText } from "./terminal-text.ts";

/** Docker's exit status for an unknown option, or one with an invalid value. */
const OPTION_STATUS = 125;
const OPTION_CODES = ["unknownOption", "optionMissingArgument", "invalidArgument"];
const INTERRUPTED = 130;

/** Prints the error that ended a command line, unless that has been done, and returns the exit status. */
export function exitStatus(error: unknown): number {
  if (error instanceof Exit) return error.status;
  if (error instanceof CommanderError && !(error instanceof InvalidArgumentError)) return usageStatus(error);
  if ((error as Error).name === "AbortError") return INTERRUPTED;
  process.stderr.write(`${terminalText(errorText(error))}\n`);
  return 1;
}

/** Docker's exit statuses. A group without a command shows its help, which is no error. */
function usageStatus({ code, exitCode }: CommanderError): number {
  if (exitCode === 0 || code === "commander.help") return 0;
  return OPTION_CODES.includes(code.replace("commander.", "")) ? OPTION_STATUS : 1;
}
