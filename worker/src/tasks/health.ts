// Messages about the results of health checks.
import { stripVTControlCharacters } from "node:util";
import type { HealthResult } from "@creel/shared/gen/engine/v1/container.ts";

/** The managers receive at most this many characters of a health check's output. */
const MAX_OUTPUT = 300;
/** A shell's exit code for "command not found". */
const NOT_FOUND = 127;

/** Keeps both ends of a long output: the cause often comes last, after a progress meter or a traceback. */
function oneLine(output: string): string {
  const text = stripVTControlCharacters(output).trim().replace(/\s+/g, " ");
  return text.length <= MAX_OUTPUT
    ? text
    : `${text.slice(0, MAX_OUTPUT / 3)} … ${text.slice((-2 * MAX_OUTPUT) / 3)}`;
}

/** Why a task is still starting, given its last health check. */
export function notYetHealthyText({ exitCode, output }: HealthResult): string {
  return `its health check has not passed yet: ${oneLine(output) || `exit code ${exitCode}`}`;
}

/** The error of a task that has become unhealthy with this result. */
export function unhealthyText(last: HealthResult | undefined): string {
  const output = oneLine(last?.output ?? "");
  // a failure of the runtime itself has no exit code, so match its message too
  const lacksProgram =
    last?.exitCode === NOT_FOUND ||
    /executable file not found|exec failed.*no such file|sh: .*: (command )?not found/.test(
      last?.output ?? "",
    );
  const reason = output || (last && `its health check exited with code ${last.exitCode}`);
  if (!lacksProgram) return `unhealthy container${reason ? `: ${reason}` : ""}`;
  return `unhealthy container: the health check's program is not in the image (${output}); unlike docker compose, Creel replaces unhealthy containers: fix healthcheck.test, or turn it off with healthcheck.disable`;
}
