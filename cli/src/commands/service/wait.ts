import { setTimeout as delay } from "node:timers/promises";
import { isScheduled } from "@creel/shared/schedule";
import type { Command } from "commander";
import type { Context } from "../../context.ts";
import { Exit } from "../../error.ts";
import { parseDuration } from "../../options/values.ts";
import { humanDuration } from "../../output/format.ts";
import { StatusLines } from "../../output/status-lines.ts";
import { whyLines } from "../why/why.ts";
import { type Progress, progressOf, type TaskView } from "./progress.ts";

/** How long a service must stay in the desired state to count as converged. */
const STABLE_MS = 1000;
const POLL_MS = 150;
const GIVE_UP_MS = 60_000;
const INTERRUPTED = 130;
const MAX_REASONS = 5;
/** Interval of requests to `/creel/why`, which finds services that cannot converge. */
const WHY_INTERVAL_MS = 1000;
const MAX_CAUSES = 8;

/** Options for waiting. */
export interface WaitOptions {
  detach?: boolean;
  wait?: boolean;
  timeout?: number;
  quiet?: boolean;
}

/** Adds the options for waiting. */
export function waitOptions(
  command: Command,
  timeout = "stop waiting after this time without progress (default: 1m)",
): Command {
  command
    .option("-d, --detach", "do not wait until the service has converged")
    .option("--wait", "wait until the service has converged, and show progress (the default)")
    .option("--timeout <duration>", timeout, parseDuration)
    .option("-q, --quiet", "do not show the progress");
  return command;
}

/**
 * Waits until services have converged, showing progress and reasons. If one cannot converge, prints the cause and sets
 * the exit status to 1. An interrupt ends the waiting, not the change.
 */
export async function waitFor(
  context: Context,
  ids: string[],
  o: WaitOptions & { rollback?: boolean },
): Promise<void> {
  if (context.planning || (o.detach && !o.wait)) return;
  const interrupt = new AbortController();
  const stop = () => interrupt.abort();
  process.once("SIGINT", stop);
  try {
    const causes: string[] = [];
    for (const id of ids) {
      const cause = await waitForConvergence(context, id, o, interrupt.signal);
      if (cause !== undefined) causes.push(cause);
    }
    for (const cause of causes) context.warn(cause);
    if (causes.length > 0) throw new Exit(1);
  } catch (error) {
    if (!interrupt.signal.aborted) throw error;
    context.warn("Waiting was interrupted; the change continues: see creel service ps.");
    throw new Exit(INTERRUPTED);
  } finally {
    process.off("SIGINT", stop);
  }
}

/** Resolves with undefined when the service has converged, else with the cause why it has not. */
async function waitForConvergence(
  context: Context,
  id: string,
  o: WaitOptions & { rollback?: boolean },
  signal: AbortSignal,
): Promise<string | undefined> {
  const limit = (o.timeout ?? GIVE_UP_MS * 1e6) / 1e6;
  const statusLines = new StatusLines(o.quiet ?? false);
  const nodes = new NodeNames(context);
  let stableSince = 0;
  let mostAdvanced = Number.NEGATIVE_INFINITY;
  let progressedAt = Date.now();
  let whyCheckedAt = progressedAt;
  let previousState = "";
  for (;;) {
    const found = await fetchProgress(context, id, nodes, o.rollback ?? false);
    if (found === undefined) return `service ${id} is gone`;
    const { progress, name, state, scheduled } = found;
    if (scheduled) {
      statusLines.finish([`Job ${name} runs at the times of its schedule: see creel job ls`]);
      return undefined;
    }
    const now = Date.now();
    if (progress.advanced > mostAdvanced || state !== previousState) {
      previousState = state;
      mostAdvanced = Math.max(mostAdvanced, progress.advanced);
      progressedAt = now;
    }
    stableSince = progress.done ? stableSince || now : 0;
    if (progress.stopped !== undefined) {
      statusLines.finish([progress.headline]);
      return [progress.stopped, ...progress.reasons].join("\n  ");
    }
    if (stableSince > 0 && now - stableSince >= STABLE_MS) {
      statusLines.finish([`verify: Service ${name} converged`]);
      return undefined;
    }
    if (!progress.done && now - whyCheckedAt >= WHY_INTERVAL_MS) {
      whyCheckedAt = now;
      const { Stuck, ...why } = await context.client.call("GET /creel/why", { query: { service: id } });
      if (Stuck !== undefined) {
        statusLines.finish([progress.headline]);
        return [`service ${name} cannot converge: ${Stuck}`, ...whyLines(why).slice(0, MAX_CAUSES)].join(
          "\n",
        );
      }
    }
    if (!progress.done && limit > 0 && now - progressedAt > limit) {
      statusLines.finish([progress.headline]);
      return [
        `service ${name} did not converge: no progress for ${humanDuration(limit).toLowerCase()}`,
        progress.headline,
        ...progress.reasons,
      ].join("\n  ");
    }
    statusLines.show(progress.headline, detailLines(progress, stableSince > 0));
    await delay(POLL_MS, undefined, { signal });
  }
}

function detailLines(progress: Progress, isStable: boolean): string[] {
  if (isStable) return ["verify: waiting to see that they stay"];
  const more = progress.reasons.length - MAX_REASONS;
  return [...progress.reasons.slice(0, MAX_REASONS), ...(more > 0 ? [`and ${more} more reasons`] : [])];
}

/** How far a service has come; undefined if it is gone. */
export async function fetchProgress({ client }: Context, id: string, nodes: NodeNames, isRollback: boolean) {
  const taskQuery = (more = {}) => ({ filters: JSON.stringify({ service: [id], ...more }) });
  const [services, tasks, current] = await Promise.all([
    client.call("GET /services", { query: { status: true, filters: JSON.stringify({ id: [id] }) } }),
    client.call("GET /tasks", { query: taskQuery() }),
    client.call("GET /tasks", { query: taskQuery({ "_up-to-date": ["true"] }) }),
  ]);
  const service = services[0];
  if (service === undefined) return undefined;
  await nodes.load(tasks);
  const progress = progressOf(service, tasks, current, (node) => nodes.get(node), isRollback);
  const scheduled =
    service.JobStatus && isScheduled(service.Spec.Labels, service.Spec.TaskTemplate?.ContainerSpec?.Labels);
  return { progress, scheduled, name: service.Spec.Name, state: service.UpdateStatus?.State ?? "" };
}

/** Host names of nodes, loaded when a new node appears. */
export class NodeNames {
  readonly #context: Context;
  #known = new Map<string, string>();
  constructor(context: Context) {
    this.#context = context;
  }
  async load(tasks: TaskView[]): Promise<void> {
    if (tasks.every(({ NodeID }) => NodeID === undefined || this.#known.has(NodeID))) return;
    const nodes = await this.#context.client.call("GET /nodes");
    this.#known = new Map(nodes.map((node) => [node.ID, node.Description.Hostname]));
    for (const { NodeID } of tasks) if (NodeID && !this.#known.has(NodeID)) this.#known.set(NodeID, NodeID);
  }
  get(id: string): string {
    return this.#known.get(id) ?? id;
  }
}
