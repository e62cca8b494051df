import { setTimeout as delay } from "node:timers/promises";
import type { Deployment, DeploymentStep } from "@creel/shared/api/stacks";
import type { Context } from "../../context.ts";
import { DaemonError, Exit } from "../../error.ts";
import { StatusLines } from "../../output/status-lines.ts";
import { lastLogLines } from "../../rest/task-logs.ts";
import { fetchProgress, NodeNames, type WaitOptions, waitFor } from "../service/wait.ts";
import { stackFilter } from "./objects.ts";

const POLL_MS = 100;
const DETAILS_MS = 500;
/** For how many services at a time the tasks are looked at. */
const MAX_DETAILED = 8;
/** How long the managers may be away, as during an election. */
const OUTAGE_MS = 60_000;
const INTERRUPTED = 130;

const hasEnded = ({ State }: Deployment) => State === "completed" || State === "failed";

/**
 * Shows a deployment until it has ended; with `detach`, until the services that wait for nothing have their specs. If it fails,
 * prints why and sets the exit status to 1. An interrupt ends the waiting, not the deployment.
 */
export async function follow(context: Context, first: Deployment, o: WaitOptions): Promise<void> {
  const isDetached = o.detach && !o.wait;
  const interrupt = new AbortController();
  const stop = () => interrupt.abort();
  const display = new Display(context, Boolean(o.quiet || isDetached));
  let deployment = first;
  process.once("SIGINT", stop);
  try {
    await display.show(deployment);
    while (!hasEnded(deployment) && !(isDetached && hasBegun(deployment))) {
      await delay(POLL_MS, undefined, { signal: interrupt.signal });
      deployment = await reload(context, deployment, interrupt.signal);
      await display.show(deployment);
    }
  } catch (error) {
    if (!interrupt.signal.aborted) throw error;
    context.warn(`Waiting was interrupted; the deployment continues: see creel why stack ${first.Stack}`);
    throw new Exit(INTERRUPTED);
  } finally {
    process.off("SIGINT", stop);
  }
  if (isDetached && deployment.Behind)
    context.warn(`Deployment ${deployment.Number} begins when deployment ${deployment.Behind} has ended`);
  if (deployment.State !== "failed") {
    for (const line of notesOf(deployment)) context.warn(line);
    return;
  }
  // who does not wait is told only if nothing could be done
  if (isDetached && deployment.Steps.some((step) => step.Error)) return;
  for (const line of await failureLines(context, deployment)) context.warn(line);
  if (!isDetached) await waitForUndone(context, deployment, o);
  throw new Exit(1);
}

function hasBegun({ State, Behind, Steps }: Deployment): boolean {
  const isAboutToStart = ({ State, DependsOn }: DeploymentStep) =>
    State === "due" || (State === "waiting" && DependsOn.length === 0);
  return Behind !== undefined || (State === "running" && !Steps.some(isAboutToStart));
}

async function reload(
  { client }: Context,
  { Stack, Number: number }: Deployment,
  signal: AbortSignal,
): Promise<Deployment> {
  for (const end = Date.now() + OUTAGE_MS; ; await delay(DETAILS_MS, undefined, { signal })) {
    try {
      return await client.call("GET /creel/stacks/:name/deployments/:number", {
        params: { name: Stack, number: `${number}` },
      });
    } catch (error) {
      const status = error instanceof DaemonError ? error.status : 0;
      if (status === 404) throw new DaemonError(0, `stack ${Stack} was removed during its deployment`);
      if (status > 0 && status < 500) throw error;
      if (Date.now() > end)
        throw new DaemonError(
          0,
          `${(error as Error).message}; the managers carry the deployment on: see creel why stack ${Stack}`,
        );
    }
  }
}

const notesOf = ({ Steps }: Deployment) =>
  Steps.flatMap(({ Service, Note }) => (Note ? `service ${Service}: ${Note}` : []));

/** Why a deployment has failed, the last lines of the tasks that have, and what became of the other services. */
export async function failureLines(context: Context, deployment: Deployment): Promise<string[]> {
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
    ...list("Rolled back", "undone"),
    ...notesOf(deployment),
    ...(deployment.RollbackTo &&
    Steps.some((step) => /^(failed|could not be set up) on/.test(step.Error ?? ""))
      ? ["To go back without running jobs, add --skip-jobs"]
      : []),
  ];
}

async function waitForUndone(context: Context, { Stack, Steps }: Deployment, o: WaitOptions): Promise<void> {
  const names = Steps.filter(({ State }) => State === "undone").map(({ Service }) => Service);
  if (names.length === 0) return;
  const services = await context.client.call("GET /services", { query: stackFilter(Stack) });
  const ids = services.filter(({ Spec }) => names.includes(Spec.Name)).map(({ ID }) => ID);
  await waitFor(context, ids, { ...o, rollback: true });
}

/** A line for each service that has been deployed, and below them what the others wait for. */
class Display {
  readonly #context: Context;
  readonly #quiet: boolean;
  readonly #lines: StatusLines;
  readonly #nodes: NodeNames;
  /** Warnings, and the names of services, that were printed. */
  readonly #told = new Set<string>();
  #shownAt = 0;

  constructor(context: Context, quiet: boolean) {
    this.#context = context;
    this.#quiet = quiet;
    this.#lines = new StatusLines(quiet);
    this.#nodes = new NodeNames(context);
  }

  async show(deployment: Deployment): Promise<void> {
    const { Steps, Warnings, Behind, Stack, Number: number, State } = deployment;
    for (const warning of Warnings.filter((each) => this.#isNew(each))) {
      this.#lines.clear();
      this.#context.warn(warning);
    }
    if (this.#quiet) return;
    const done = Steps.filter(
      ({ State, Changes, Service }) => State === "done" && Changes && this.#isNew(Service),
    );
    if (done.length > 0)
      this.#lines.finish(done.map(({ Service }) => `verify: Service ${Service} converged`));
    if (State === "completed")
      return this.#lines.finish([`Deployment ${number} of stack ${Stack} is complete`]);
    if (State === "failed") return this.#lines.clear();
    if (Date.now() - this.#shownAt < DETAILS_MS) return;
    this.#shownAt = Date.now();
    const [first, ...others] = Behind
      ? [`waiting for deployment ${Behind} to end`]
      : await this.#details(deployment).catch(() => []);
    if (first) this.#lines.show(first, others);
  }

  #isNew(text: string): boolean {
    return !this.#told.has(text) && Boolean(this.#told.add(text));
  }

  async #details({ Stack, Steps }: Deployment): Promise<string[]> {
    const services = await this.#context.client.call("GET /services", { query: stackFilter(Stack) });
    const running = Steps.filter(({ State }) => State === "running").slice(0, MAX_DETAILED);
    const lines = await Promise.all(
      running.map(async ({ Service }) => {
        const id = services.find(({ Spec }) => Spec.Name === Service)?.ID;
        const found = id && (await fetchProgress(this.#context, id, this.#nodes, false));
        return found
          ? [`${Service}: ${[found.progress.headline, ...found.progress.reasons.slice(0, 2)].join(", ")}`]
          : [];
      }),
    );
    const isOpen = (name: string) => Steps.some(({ Service, State }) => Service === name && State !== "done");
    const waiting = Steps.filter(
      ({ State, Changes, DependsOn }) => State === "waiting" && Changes && DependsOn.some(isOpen),
    );
    return [
      ...lines.flat(),
      ...waiting
        .slice(0, MAX_DETAILED)
        .map(({ Service, DependsOn }) => `${Service}: waits for ${DependsOn.filter(isOpen).join(", ")}`),
    ];
  }
}
