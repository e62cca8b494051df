// How `up`, `stack deploy` and `stack rollback` end: with their last lines, and with one document for `--json`.

import type { StackChange } from "@creel/shared/api/stacks";
import type { Clock } from "@creel/shared/clock";
import { clientClock } from "../../../clock.ts";
import type { Context } from "../../../context.ts";
import { Exit, errorText } from "../../../error.ts";
import { elapsedText, ProgressLog } from "../../../live/progress-log.ts";
import { ineffectiveLines } from "../../../output/policy.ts";
import { nextCommand, onSameCluster } from "./next-command.ts";
import type { Outcome, ReportOptions } from "./outcome.ts";
import { type RunningService, readAftermath, runningLines, runningServices } from "./running.ts";
import { type PublishedPort, portsOf, readStackState, type StackState, sitesOf } from "./sites.ts";

const MAX_PORTS = 8;

/** What `--json` prints. */
export interface DeployResult {
  /** Of the environment or preview. */
  Name?: string | undefined;
  Stack?: string | undefined;
  /** `started`: with `--detach`. */
  Result: "deployed" | "started" | "failed";
  Deployment?: number | undefined;
  Changes?: StackChange[] | undefined;
  Address?: string | undefined;
  Addresses?: string[];
  Ports?: PublishedPort[];
  ExpiresAt?: string | undefined;
  /** The settings that cannot take effect, if there are any. */
  Ineffective?: string[] | undefined;
  Error?: string;
  /** Only the command has failed: a deployment that has started continues. */
  Interrupted?: true;
  /** After a failure: what runs now. */
  Services?: RunningService[];
  /** After a failure: the command to run next. */
  Next?: string;
  Seconds?: number;
}

type Options = ReportOptions & { fromDocker?: boolean };

/** Runs a command that deploys, and reports how it has ended. */
export async function withReport<O extends Options>(
  given: Context,
  o: O,
  deploy: (context: Context, o: O & { outcome: Outcome }) => Promise<void>,
  clock: Pick<Clock, "now"> = clientClock,
): Promise<void> {
  const start = clock.now();
  const isPreview = Boolean(given.environment?.preview);
  const isDetached = Boolean(o.detach && !o.wait);
  const context = o.json || (isPreview && o.quiet) ? onStandardError(given) : given;
  const progress = new ProgressLog(context, clock, { ...o, quiet: o.quiet || isDetached });
  const outcome: Outcome = { stack: given.environment?.stack };

  let isDue = o.json;
  const printResult = (more: DeployResult): void => {
    const { stack, deployment, isUnchanged, expiresAt, ineffective } = outcome;
    const result: DeployResult = {
      Name: given.environment?.name,
      Stack: stack,
      Deployment: deployment?.Number,
      ...more,
      ExpiresAt: expiresAt,
      Ineffective: ineffective?.length ? ineffective : undefined,
      Changes: isUnchanged ? [] : deployment?.Changes,
      Seconds: (clock.now() - start) / 1000,
    };
    if (isDue) given.print(JSON.stringify(result));
    isDue = false;
  };
  const interrupt = (): void => {
    printResult({
      Result: "failed",
      Interrupted: true,
      Error: "interrupted; a deployment that has started continues",
    });
    if (process.listenerCount("SIGINT") === 0) process.kill(process.pid, "SIGINT");
  };
  if (o.json) process.prependOnceListener("SIGINT", interrupt);

  try {
    await deploy(context, { ...o, outcome, progress });
    const showsSites = o.json || isPreview || !(o.quiet || isDetached);
    const state = showsSites ? await finalState(context, outcome) : undefined;
    const sites = state ? sitesOf(state) : [];
    for (const { url, problem } of sites)
      if (problem && !isDetached) context.warn(`WARNING: ${url}: ${problem}`);
    const { stack, deployment, isUnchanged } = outcome;
    const name = deployment ? `Deployment ${deployment.Number}` : "Deployment";
    if (!isUnchanged)
      progress.milestone(`${name} of stack ${stack} is complete (${elapsedText(clock.now() - start)})`);
    for (const { url } of sites) (o.json ? context : given).print(url);
    const ports = state && sites.length === 0 ? portsOf(state) : [];
    if (ports.length > 0) progress.milestone(portsLine(ports));
    for (const line of ineffectiveLines(outcome.ineffective)) context.warn(line);
    printResult({ Result: isDetached ? "started" : "deployed", ...(state && endpointsOf(state)) });
  } catch (error) {
    for (const line of ineffectiveLines(outcome.ineffective)) context.warn(line);
    // after a failed migration it is Docker that serves, and the migration says so
    const hasFailed = error instanceof Exit && error.status === 1 && !o.fromDocker;
    const ending = hasFailed ? await endFailure(context, outcome) : {};
    printResult({ Result: "failed", Error: causeOf(error, outcome), ...ending });
    throw error;
  } finally {
    process.off("SIGINT", interrupt);
  }
}

/** Keeps standard output for a script. The client stays lazy, since a wrong context is a failure to report too. */
function onStandardError(context: Context): Context {
  const copy = Object.defineProperties({} as Context, Object.getOwnPropertyDescriptors(context));
  return Object.assign(copy, { print: context.warn });
}

/** A deployment that has succeeded does not fail for lack of its URLs. */
async function finalState(
  { client, warn }: Context,
  { stack, state }: Outcome,
): Promise<StackState | undefined> {
  if (state || !stack) return state;
  try {
    return await readStackState(client, stack);
  } catch (error) {
    warn(`WARNING: cannot list the URLs of stack ${stack}: ${(error as Error).message}`);
    return undefined;
  }
}

function endpointsOf(state: StackState): Partial<DeployResult> {
  const Addresses = sitesOf(state).map(({ url }) => url);
  return { Address: Addresses[0], Addresses, Ports: portsOf(state) };
}

function portsLine(ports: PublishedPort[]): string {
  const shown = ports
    .slice(0, MAX_PORTS)
    .map(({ Port, Protocol, Service }) => `${Port}/${Protocol} (${Service})`);
  return `Published ports: ${shown.join(", ")}${ports.length > MAX_PORTS ? ` and ${ports.length - MAX_PORTS} more` : ""}`;
}

function causeOf(error: unknown, { deployment }: Outcome): string {
  if (!(error instanceof Exit)) return errorText(error);
  return (
    [deployment?.Error, error.reason].filter(Boolean).join("\n") ||
    "the command stopped early: see its standard error"
  );
}

/** Follows the cause, which has been printed, with what runs now and the next command. */
async function endFailure(context: Context, outcome: Outcome): Promise<Partial<DeployResult>> {
  if (!outcome.deployment) return {};
  const deployment = outcome.isUnchanged ? { ...outcome.deployment, Steps: [] } : outcome.deployment;
  const found = await readAftermath(context.client, deployment).catch((error: Error) => {
    context.warn(`Running now: unknown (${error.message})`);
    return undefined;
  });
  for (const line of found ? runningLines(deployment, found) : []) context.warn(line);
  const Next = onSameCluster(
    context,
    nextCommand(deployment, found?.verdicts ?? [], outcome.hasLogs ?? false),
  );
  context.warn(`Next: ${Next}`);
  return { Services: found && runningServices(deployment, found), Next };
}
