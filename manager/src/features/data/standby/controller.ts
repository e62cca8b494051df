import { elapsed, type Millis, messageOf } from "@creel/shared";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { write } from "@creel/shared/kind";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { policyOf } from "@creel/shared/policy";
import type { ManagerContext } from "../../../feature.ts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { type ChangeSet, isReady } from "../../../state/store/mod.ts";
import { confirmDeletion, type Disposal, disposalOf } from "./disposal.ts";
import { currentCopy, isCopyable, standbyGroups } from "./groups.ts";
import { refresh } from "./refresh.ts";
import { serveLastCopies } from "./shutdown.ts";
import { runStandbyStep } from "./steps.ts";

const TICK_MS = 2_000;
const RETRY_MS = 60_000;
const MAX_CONCURRENT_JOBS = 8;

/** Refreshes each standby copy at its interval, and disposes of those that are no longer needed. */
export class StandbyController implements Controller {
  readonly #manager: ManagerContext;
  #leavingNodes: ReadonlySet<string> | undefined;
  readonly #running = new Set<Job>();
  /** The last start time, by job key. */
  #startedAt = new Map<string, number>();

  constructor(manager: ManagerContext) {
    this.#manager = manager;
  }

  concerns({ services }: ChangeSet): boolean {
    return [...services.values()].some(({ after }) => after && policyOf(after.spec).standby);
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    this.#leavingNodes ??= serveLastCopies(this.#manager, context);
    const view = context.view();
    const [groups, copies] = [standbyGroups(view), view.list(STANDBY_COPIES)];
    const jobs: Job[] = [];
    for (const group of groups.filter((each) => isCopyable(view, each))) {
      // A refresh would interrupt the final copy of a node that is shutting down.
      if (this.#leavingNodes.has(group.nodeId)) continue;
      const volumes = group.instances.map(({ nodeId, name }) => `${nodeId} ${name}`);
      const isHealthy = currentCopy(view, group)?.error === "";
      const everyMs = isHealthy ? group.intervalMs : Math.min(group.intervalMs, RETRY_MS);
      jobs.push({ key: volumes.join(), volumes, everyMs, run: () => refresh(context, group) });
    }
    for (const copy of copies) {
      const disposal = disposalOf(view, copy, groups);
      const volumes = copy.sources.map(({ name }) => `${copy.sourceNodeId} ${name}`);
      const node = view.node(copy.nodeId);
      if (disposal !== "keep" && (!node || isReady(node)))
        jobs.push({ key: copy.id, volumes, everyMs: RETRY_MS, run: () => dispose(context, copy, disposal) });
    }
    this.#startedAt = new Map([...this.#startedAt].filter(([key]) => jobs.some((job) => job.key === key)));
    const startedAt = ({ key }: Job): number => this.#startedAt.get(key) ?? 0;
    for (const job of jobs.sort((a, b) => startedAt(a) - startedAt(b))) this.#startIfDue(context, job);
    return copies.length > 0 || view.services().some(({ spec }) => policyOf(spec).standby)
      ? context.clock.now() + TICK_MS
      : undefined;
  }

  #startIfDue({ clock, logger, signal }: ControllerContext, job: Job): void {
    const { key, volumes, everyMs, run } = job;
    const isDue = elapsed(clock) >= (this.#startedAt.get(key) ?? -Infinity) + everyMs;
    const isBusy = this.#running.values().some((other) => other.volumes.some((id) => volumes.includes(id)));
    if (!isDue || isBusy || this.#running.size >= MAX_CONCURRENT_JOBS) return;
    this.#startedAt.set(key, elapsed(clock));
    this.#running.add(job);
    void run()
      .catch(
        (error: unknown) =>
          signal.aborted ||
          logger.warn({ volumes, error: messageOf(error) }, "work on a standby copy has failed"),
      )
      .finally(() => this.#running.delete(job));
  }
}

interface Job {
  key: string;
  /** As "NODE_ID NAME". Jobs that share a volume never overlap. */
  volumes: string[];
  everyMs: number;
  run(): Promise<void>;
}

/** Empties the record before the node deletes the data, so that no restore reads a partly deleted copy. */
async function dispose(context: ControllerContext, copy: StandbyCopy, disposal: Disposal): Promise<void> {
  if (disposal === "delete" && !(await confirmDeletion(context, copy))) return;
  const emptied = { ...copy, sources: [], generation: "" };
  if (disposal === "set-aside") await runStandbyStep(context, copy.nodeId, { action: "set-aside", copy });
  await context.propose([write([STANDBY_COPIES.put(emptied, copy.meta?.version)])]);
  if (context.view().node(copy.nodeId))
    await runStandbyStep(context, copy.nodeId, { action: "prune", copy: emptied });
  await context.propose([write([STANDBY_COPIES.remove(copy.id)])]);
}
