import { sleep } from "@creel/shared";
import type { Deployment, DeploymentStep } from "@creel/shared/api/stacks";
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import type { Context } from "../../context.ts";
import { DaemonError, Exit, isRefusal } from "../../error.ts";
import { follow } from "../../live/follow.ts";
import { currentVerdicts, followVerdicts } from "../../live/verdicts.ts";
import { StatusLines, type StatusRow } from "../../output/status-lines.ts";
import { lastLogLines } from "../../rest/task-logs.ts";
import { convergedText, progressRow } from "../service/progress.ts";
import { type WaitOptions, waitFor } from "../service/wait.ts";
import { stackFilter } from "./objects.ts";

const SITE_CHECK = { pauseMs: 200, timeoutMs: 60_000 };

const hasEnded = ({ State }: Deployment) => State === "completed" || State === "failed";

/**
 * Shows a deployment until it has ended; with `detach`, until the services that wait for nothing have their specs. If it fails,
 * prints why and sets the exit status to 1. An interrupt ends the waiting, not the deployment.
 */
export async function followDeployment(context: Context, first: Deployment, o: WaitOptions): Promise<void> {
  const isDetached = o.detach && !o.wait;
  const display = new Display(context, Boolean(o.quiet || isDetached));
  const { deployment } = await follow(context, {
    afterwards: `the deployment continues: see creel why stack ${first.Stack}, or end it with creel stack cancel ${first.Stack} ${first.Number}`,
    states: (signal) => statesOf(context, first, signal),
    show({ deployment, verdicts }) {
      display.show(deployment, verdicts);
      return hasEnded(deployment) || Boolean(isDetached && hasBegun(deployment));
    },
  });
  if (isDetached && deployment.Behind && !deployment.Waiting)
    context.warn(`Deployment ${deployment.Number} begins when deployment ${deployment.Behind} has ended`);
  if (deployment.State !== "failed") {
    for (const line of notesOf(deployment)) context.warn(line);
    return;
  }
  // who does not wait is told only if nothing could be done
  if (isDetached && deployment.Steps.some((step) => step.Error)) return;
  for (const line of await failureLines(context, deployment, "Rolling back")) context.warn(line);
  if (!isDetached) await waitForUndone(context, deployment, o);
  throw new Exit(1);
}

/** Waits until a cancelled deployment has ended and its services have been rolled back. */
export async function followCancellation(context: Context, first: Deployment, o: WaitOptions): Promise<void> {
  const { deployment } = await follow(context, {
    afterwards: `the cancellation continues: see creel why stack ${first.Stack}`,
    states: (signal) => statesOf(context, first, signal),
    show: (state) => hasEnded(state.deployment),
  });
  context.print(`Deployment ${first.Number} of stack ${first.Stack} is cancelled`);
  for (const line of notesOf(deployment)) context.warn(line);
  await waitForUndone(context, deployment, o);
}

function hasBegun({ State, Behind, Steps }: Deployment): boolean {
  const isAboutToStart = ({ State, DependsOn }: DeploymentStep) =>
    State === "due" || (State === "waiting" && DependsOn.length === 0);
  return Behind !== undefined || (State === "running" && !Steps.some(isAboutToStart));
}

async function* statesOf(
  { client }: Context,
  first: Deployment,
  signal: AbortSignal,
): AsyncGenerator<{ deployment: Deployment; verdicts: ServiceVerdict[] }> {
  const { Stack: stack, Number: deployment } = first;
  yield { deployment: first, verdicts: [] };
  try {
    for await (const line of followVerdicts(client, { stack, deployment }, signal)) {
      if (!line.Deployment) throw new DaemonError(404, `stack ${stack} was removed during its deployment`);
      yield { deployment: line.Deployment, verdicts: line.Services };
    }
  } catch (error) {
    if (!(error instanceof DaemonError) || isRefusal(error)) throw error;
    const advice = `the managers carry the deployment on: see creel why stack ${stack}`;
    throw new DaemonError(0, `${error.message}; ${advice}`);
  }
}

const notesOf = ({ Steps }: Deployment) =>
  Steps.flatMap(({ Service, Note }) => (Note ? `service ${Service}: ${Note}` : []));

/** Why a deployment has failed, the last lines of the tasks that have, and what became of the other services. */
export async function failureLines(
  context: Context,
  deployment: Deployment,
  undoneText = "Reverted to the previous spec",
): Promise<string[]> {
  const { Stack, Number: number, Steps } = deployment;
  const logs = await Promise.all(
    Steps.map(({ TaskID, Service }) => (TaskID ? lastLogLines(context, TaskID, Service) : [])),
  );
  const list = (text: string, state: DeploymentStep["State"]) => {
    const names = Steps.filter(({ State, Changes }) => State === state && Changes).map(
      ({ Service }) => Service,
    );
    return names.length > 0 ? [`${text}: ${names.join(", ")}`] : [];
  };
  return [
    `Deployment ${number} of stack ${Stack} failed:`,
    deployment.Error ?? "",
    ...logs.flat(),
    ...list("Left as they were", "skipped"),
    ...list(undoneText, "undone"),
    ...notesOf(deployment),
    ...(deployment.RollbackTo && (await hasFailedJob(context, deployment))
      ? ["To go back without running jobs, add --skip-jobs"]
      : []),
  ];
}

async function hasFailedJob({ client }: Context, { Stack, Steps }: Deployment): Promise<boolean> {
  const jobs = (await currentVerdicts(client, { stack: Stack })).filter(({ Kind }) => Kind === "job");
  return Steps.some(({ State, Service }) => State === "failed" && jobs.some(({ Name }) => Name === Service));
}

/** Says "Rolled back" only once the old version serves. */
async function waitForUndone(context: Context, deployment: Deployment, o: WaitOptions): Promise<void> {
  const { Stack, Steps } = deployment;
  const names = Steps.filter(({ State }) => State === "undone").map(({ Service }) => Service);
  if (names.length === 0 || (o.detach && !o.wait)) return;
  const services = await context.client.call("GET /services", { query: stackFilter(Stack) });
  const ids = services.filter(({ Spec }) => names.includes(Spec.Name)).map(({ ID }) => ID);
  await waitFor(context, ids, { ...o, rollback: true, isUndo: true });
  const sites = await sitesAfterRollback(context, deployment);
  if (sites === undefined || sites === "restored") return context.warn(`Rolled back: ${names.join(", ")}`);
  const outcome = sites === "failing" ? "still fails" : "could not be checked";
  context.warn(
    `The old version of ${names.join(", ")} runs again, but the site ${outcome}. A rollback does not undo migrations or other changes to data. See creel logs.`,
  );
  throw new Exit(1);
}

async function sitesAfterRollback(
  { client }: Context,
  deployment: Deployment,
): Promise<Deployment["SitesAfterRollback"]> {
  const params = { name: deployment.Stack, number: String(deployment.Number) };
  const end = client.clock.now() + SITE_CHECK.timeoutMs;
  let state = deployment.SitesAfterRollback;
  while (state === "checking" && client.clock.now() < end) {
    await sleep(client.clock, SITE_CHECK.pauseMs);
    state = (await client.call("GET /creel/stacks/:name/deployments/:number", { params })).SitesAfterRollback;
  }
  return state;
}

/** A line for each service that has been deployed, and below them a live line for each of the others. */
class Display {
  readonly #context: Context;
  readonly #quiet: boolean;
  readonly #lines: StatusLines;
  /** Warnings, and the names of services, that were printed. */
  readonly #told = new Set<string>();

  constructor(context: Context, quiet: boolean) {
    this.#context = context;
    this.#quiet = quiet;
    this.#lines = new StatusLines(quiet);
  }

  show(deployment: Deployment, verdicts: ServiceVerdict[]): void {
    const { Steps, Warnings, Behind, Waiting, Stack, Number: number, State } = deployment;
    const waits = Waiting ? [`Deployment ${number} waits: ${Waiting}`] : [];
    for (const warning of [...Warnings, ...waits].filter((each) => this.#isNew(each))) {
      this.#lines.clear();
      this.#context.warn(warning);
    }
    if (this.#quiet) return;
    const done = Steps.filter(
      ({ State, Changes, Service }) => State === "done" && Changes && this.#isNew(Service),
    );
    if (done.length > 0)
      this.#lines.finish(done.map(({ Service }) => convergedText({ Kind: "service", Name: Service })));
    if (State === "completed") this.#lines.finish([`Deployment ${number} of stack ${Stack} is complete`]);
    else if (State === "failed") this.#lines.clear();
    else
      this.#lines.showRows(
        Behind
          ? [{ text: `waiting for deployment ${Behind} to end` }]
          : Steps.flatMap((step) => stepRow(deployment, step, verdicts) ?? []),
      );
  }

  #isNew(text: string): boolean {
    return !this.#told.has(text) && Boolean(this.#told.add(text));
  }
}

/** What a step waits for; nothing if it is over, or has nothing to do yet. */
function stepRow(
  { Steps, ProbationUntil }: Deployment,
  step: DeploymentStep,
  verdicts: ServiceVerdict[],
): StatusRow | undefined {
  const { Service, State, Changes, DependsOn, Note } = step;
  if (State === "running") {
    if (Note) return { text: `${Service}: ${Note}`, liveDetail: timeLeft(ProbationUntil) };
    const verdict = verdicts.find(({ Name }) => Name === Service);
    return verdict && progressRow(verdict, true);
  }
  const awaited = DependsOn.filter((name) =>
    Steps.some((each) => each.Service === name && each.State !== "done"),
  );
  return State === "waiting" && Changes && awaited.length > 0
    ? { text: `${Service}: waits for ${awaited.join(", ")}` }
    : undefined;
}

function timeLeft(until: string | undefined): string | undefined {
  const seconds = until === undefined ? 0 : Math.ceil((Date.parse(until) - Date.now()) / 1000);
  return seconds > 0 ? `${seconds} s left` : undefined;
}
