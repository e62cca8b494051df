import type { Deployment } from "@creel/shared/api/stacks";
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import type { Context } from "../../../context.ts";

const quoted = (word: string): string =>
  /^[\w@:/.+-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;

/** Adds the current connection options to a suggested command, so that it targets the same cluster. */
export function onSameCluster({ globalOptions }: Pick<Context, "globalOptions">, command: string): string {
  const options = (
    ["context", "host", "tlsverify", "tls", "tlscacert", "tlscert", "tlskey"] as const
  ).flatMap((name) => {
    const value = globalOptions[name];
    return value ? [`--${name}`, ...(value === true ? [] : [quoted(value)])] : [];
  });
  return command.replace(/^\w+/, (program) => [program, ...options].join(" "));
}

/** Suggests a command to run after a failed deployment. `hasLogs`: the failed task produced log output. */
export function nextCommand(
  { Stack, Steps, RollbackTo, Cancelled }: Deployment,
  verdicts: ServiceVerdict[],
  hasLogs: boolean,
): string {
  if (Cancelled) return `creel stack history ${Stack}`;
  const failed = verdicts.filter(({ Name }) =>
    Steps.some(({ Service, State, Error: error }) => Service === Name && (error || State === "failed")),
  );
  if (RollbackTo && failed.some(({ Kind }) => Kind === "job"))
    return `creel stack rollback --skip-jobs ${Stack} ${RollbackTo}`;
  const name = (failed[0] ?? verdicts.find(({ State, Kind }) => Kind === "service" && State !== "converged"))
    ?.Name;
  if (!name) return `creel why stack ${Stack}`;
  return hasLogs ? `creel service logs ${name}` : `creel why service ${name}`;
}
