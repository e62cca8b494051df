import type { Deployment, DeploymentStep } from "@creel/shared/api/stacks";
import { isOpen } from "@creel/shared/canary-texts";
import { sleep } from "@creel/shared/clock";
import type { Context } from "../../context.ts";
import { DaemonError, Exit, isRefusal } from "../../error.ts";
import { follow } from "../../live/follow.ts";
import { ProgressLog } from "../../live/progress-log.ts";
import { followVerdicts } from "../../live/verdicts.ts";
import { lastLogLines } from "../../rest/task-logs.ts";
import { type WaitOptions, waitFor } from "../service/wait.ts";
import { stackFilter } from "./objects.ts";
import { isLive, LiveAddresses } from "./report/live.ts";
import { onSameCluster } from "./report/next-command.ts";
import type { ReportOptions } from "./report/outcome.ts";
import { DeploymentPrinter, type Snapshot } from "./report/printer.ts";

const ROLLBACK_CHECK = { pauseMs: 200, timeoutMs: 60_000 };

const hasFinished = ({ State }: Deployment) => State === "completed" || State === "failed";

/**
 * Shows a deployment's progress until it finishes or, with `detach`, until the services without dependencies have their new
 * specs. With `untilLive`, it stops once the new version serves, and for a canary once that has its share. On failure, prints the
 * cause and exits with code 1. Ctrl-C stops the waiting but not the deployment.
 */
export async function followDeployment(
  context: Context,
  first: Deployment,
  o: ReportOptions,
  onStart?: (started: Deployment) => void,
): Promise<void> {
  let isQueued = true;
  const isDetached = o.detach && !o.wait;
  const { outcome = {} } = o;
  const addresses = o.quiet || isDetached ? undefined : new LiveAddresses(context.client, outcome.exposed);
  const printer = new DeploymentPrinter(progressOf(context, o), o, addresses);
  const check = onSameCluster(context, `creel why stack ${first.Stack}`);
  const cancel = onSameCluster(context, `creel stack cancel ${first.Stack} ${first.Number}`);
  const { deployment } = await follow(context, {
    interruptMessage: `the deployment continues.\nTo check it: ${check}\nTo cancel it: ${cancel}`,
    states: (signal) => watchDeployment(context, first, signal, o),
    async show(snapshot) {
      const { deployment } = snapshot;
      outcome.deployment = deployment;
      if (isQueued && deployment.State !== "queued") {
        isQueued = false;
        onStart?.(deployment);
      }
      outcome.isOnProbation = Boolean(o.untilLive) && isLive(deployment, outcome.workers);
      // the final report takes the place of the probation's line
      await printer.show(
        outcome.isOnProbation
          ? { ...snapshot, deployment: { ...deployment, ProbationUntil: undefined } }
          : snapshot,
      );
      return (
        outcome.isOnProbation ||
        deployment.Canary?.State === "holding" ||
        hasFinished(deployment) ||
        Boolean(isDetached && hasStarted(deployment))
      );
    },
  });
  if (outcome.isOnProbation) return;
  if (isDetached && deployment.Behind && !deployment.Waiting)
    context.warn(`Deployment ${deployment.Number} is queued behind deployment ${deployment.Behind}`);
  if (deployment.State !== "failed") {
    // the final report describes the steps of a canary that go on
    const Steps = deployment.Steps.filter(({ State }) => State === "done" || !isOpen(deployment.Canary));
    for (const line of notesOf({ ...deployment, Steps })) context.warn(line);
    return;
  }
  // a detached command fails only if the deployment could not start
  if (isDetached && deployment.Steps.some((step) => step.Error)) return;
  const logs = await failedLogs(context, deployment);
  outcome.hasLogs = logs.length > 0;
  context.warn(`Deployment ${deployment.Number} of stack ${deployment.Stack} failed:`);
  for (const line of causeLines(deployment, logs, "Rolling back")) context.warn(line);
  if (!isDetached) await waitForRollback(context, deployment, o);
  throw new Exit(1);
}

/** Waits until a cancelled deployment has ended and its services have been rolled back. */
export async function followCancellation(context: Context, first: Deployment, o: WaitOptions): Promise<void> {
  const { deployment } = await follow(context, {
    interruptMessage: `the cancellation continues: see creel why stack ${first.Stack}`,
    states: (signal) => watchDeployment(context, first, signal, o),
    show: (state) => hasFinished(state.deployment),
  });
  context.print(`Deployment ${first.Number} of stack ${first.Stack} is cancelled`);
  for (const line of notesOf(deployment)) context.warn(line);
  await waitForRollback(context, deployment, o);
}

function progressOf(context: Context, o: WaitOptions): ProgressLog {
  return o.progress ?? new ProgressLog(context, context.client.clock, o);
}

function hasStarted({ State, Behind, Steps }: Deployment): boolean {
  const isAboutToStart = ({ State, DependsOn }: DeploymentStep) =>
    State === "due" || (State === "waiting" && DependsOn.length === 0);
  return Behind !== undefined || (State === "running" && !Steps.some(isAboutToStart));
}

async function* watchDeployment(
  { client, warn }: Context,
  first: Deployment,
  signal: AbortSignal,
  { timeout }: WaitOptions,
): AsyncGenerator<Snapshot> {
  const { Stack: stack, Number: deployment } = first;
  // the probation is announced once the manager's time is known
  yield { deployment: { ...first, ProbationUntil: undefined }, verdicts: [], now: client.clock.now() };
  let skew: number | undefined;
  try {
    for await (const line of followVerdicts(client, { stack, deployment }, signal, { warn, timeout })) {
      if (!line.Deployment) throw new DaemonError(404, `stack ${stack} was removed during its deployment`);
      skew ??= line.Since > 0 ? line.Since - client.clock.now() : 0;
      yield { deployment: line.Deployment, verdicts: line.Services, now: client.clock.now() + skew };
    }
  } catch (error) {
    if (!(error instanceof DaemonError) || isRefusal(error)) throw error;
    const advice = `the deployment continues on the cluster: see creel why stack ${stack}`;
    throw new DaemonError(0, `${error.message}; ${advice}`);
  }
}

const notesOf = ({ Steps }: Deployment) =>
  Steps.flatMap(({ Service, Note }) => (Note ? `service ${Service}: ${Note}` : []));

/** The last log lines of the tasks that have failed. */
export async function failedLogs(context: Context, { Steps }: Deployment): Promise<string[]> {
  const logs = Steps.map(({ TaskID, Service }) => (TaskID ? lastLogLines(context, TaskID, Service) : []));
  return (await Promise.all(logs)).flat();
}

/** Describes why a deployment failed, and which services were skipped or rolled back. */
export function causeLines(deployment: Deployment, logs: string[], rollbackLabel: string): string[] {
  const { Steps } = deployment;
  const list = (text: string, state: DeploymentStep["State"]) => {
    const names = Steps.filter(({ State, Changes }) => State === state && Changes).map(
      ({ Service }) => Service,
    );
    return names.length > 0 ? [`${text}: ${names.join(", ")}`] : [];
  };
  return [
    deployment.Error ?? "",
    ...logs,
    ...list("Not deployed", "skipped"),
    ...list(rollbackLabel, "undone"),
    ...notesOf(deployment),
  ];
}

/** Waits for the rolled-back services. Prints "Rolled back" only once the previous version is serving. */
async function waitForRollback(context: Context, deployment: Deployment, o: ReportOptions): Promise<void> {
  const { Stack, Steps } = deployment;
  const names = Steps.filter(({ State }) => State === "undone").map(({ Service }) => Service);
  if (names.length === 0 || (o.detach && !o.wait)) return;
  const services = await context.client.call("GET /services", { query: stackFilter(Stack) });
  const ids = services.filter(({ Spec }) => names.includes(Spec.Name)).map(({ ID }) => ID);
  const waiting = { ...o, rollback: true, isUndo: true, progress: progressOf(context, o) };
  const failure = await waitFor(context, ids, waiting).catch((error: unknown) => {
    if (error instanceof Exit) return error;
    throw error;
  });
  const latest = await pollWhile(context, deployment, (each) =>
    failure ? each.Steps.some(({ MayReturn }) => MayReturn) : each.SitesAfterRollback === "checking",
  );
  const rolledForward = latest.Steps.filter(
    ({ Service, State }) => names.includes(Service) && State !== "undone",
  );
  if (rolledForward.length > 0) {
    if (o.outcome) o.outcome.deployment = latest;
    for (const line of notesOf({ ...latest, Steps: rolledForward })) context.warn(line);
    await waitFor(context, ids, waiting);
    throw new Exit(1);
  }
  if (failure) throw failure;
  const sites = latest.SitesAfterRollback;
  if (sites === undefined || sites === "restored") return context.warn(`Rolled back: ${names.join(", ")}`);
  const outcome = sites === "failing" ? "still fails" : "could not be checked";
  const reason = `The previous version of ${names.join(", ")} is running again, but the site ${outcome}. A rollback does not undo migrations or other changes to data.`;
  context.warn(reason);
  throw new Exit(1, reason);
}

/** Polls the deployment while `isPending` holds, up to a timeout, and returns its latest state. */
async function pollWhile(
  { client }: Context,
  deployment: Deployment,
  isPending: (deployment: Deployment) => boolean,
): Promise<Deployment> {
  const params = { name: deployment.Stack, number: String(deployment.Number) };
  const deadline = client.clock.now() + ROLLBACK_CHECK.timeoutMs;
  let latest = deployment;
  while (isPending(latest) && client.clock.now() < deadline) {
    await sleep(client.clock, ROLLBACK_CHECK.pauseMs);
    latest = await client.call("GET /creel/stacks/:name/deployments/:number", { params });
  }
  return latest;
}
