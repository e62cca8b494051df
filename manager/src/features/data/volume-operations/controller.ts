import { type Millis, minOf } from "@creel/shared";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIGS, OPERATIONS } from "@creel/shared/kinds/backups";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { UNDO_MS } from "@creel/shared/volume-mounts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import {
  involvesVolume,
  isActive,
  leavesOriginals,
  operationsIn,
  replacesData,
} from "../../../state/locations/mod.ts";
import { type ChangeSet, hasChangesOf, isReady } from "../../../state/store/mod.ts";
import { type DueStep, StepExecutor } from "../../../workflows/step-executor.ts";
import { configIn, dueTimes } from "../../volume-inventory/backup-settings.ts";
import { backedUpInstances } from "../../volume-inventory/instances.ts";
import { ownScheduleOf } from "../../volume-inventory/labels.ts";
import {
  assignOperationIds,
  draft,
  operationsOn,
  verificationsOf,
} from "../../volume-inventory/operations.ts";
import { isRehearsal } from "../../volume-inventory/recovery.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { mayChangeAccess } from "../backups/access.ts";
import { nextExtraBackupTime } from "../backups/schedule.ts";
import { OperationContext } from "./context.ts";
import { cleanUpOperation } from "./move-and-restore.ts";
import { stepOnNodes } from "./phases.ts";

/** Limit on concurrent restores and moves. */
const MAX_REPLACEMENTS = 4;
/** Finished operations are retained for an hour, and the most recent ones for longer. */
const RETENTION_MS = 3_600_000;
const KEPT_OPERATIONS = 100;
/** Polling finds the directories of new tasks, whose services may have their own schedules. */
const POLL_INTERVAL_MS = 5 * 60_000;

/** Queues scheduled backups, and admits and executes volume operations. */
export class VolumeController implements Controller {
  readonly #executor = new StepExecutor(dueSteps);
  #awaitsNodes = false;
  #isSetUp = false;

  concerns(changes: ChangeSet): boolean {
    if (this.#awaitsNodes && changes.nodes.size > 0) return true;
    if (this.#isSetUp && changes.services.size + changes.volumes.size > 0) return true;
    if (this.#isSetUp && (hasChangesOf(changes, DEPLOYMENTS) || mayChangeAccess(changes))) return true;
    return hasChangesOf(changes, OPERATIONS, BACKUP_CONFIGS);
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    this.#isSetUp = configIn(context.view()) !== undefined;
    const dueAt = await queueScheduled(context);
    await admit(context, this.#executor);
    await deleteExpired(context);
    this.#executor.reconcile(context);
    this.#awaitsNodes = operationsIn(context.view()).some(({ cleanupNodeIds }) => cleanupNodeIds.length > 0);
    return dueAt;
  }
}

function dueSteps(context: ControllerContext): DueStep[] {
  return operationsIn(context.view()).flatMap((operation) => {
    const job = jobFor(context, operation);
    if (!job) return [];
    const attempt = async (signal: AbortSignal): Promise<void> => {
      const work = new OperationContext(context, operation, signal);
      await job(work).catch((error: unknown) => {
        if (!work.signal.aborted) throw error;
      });
    };
    // each node's cleanup is a step of its own
    const step = isActive(operation) ? operation.phase : `cleanup ${operation.cleanupNodeIds}`;
    return { id: operation.id, step, attempt };
  });
}

function jobFor(
  { view }: ControllerContext,
  operation: Operation,
): ((work: OperationContext) => Promise<void>) | undefined {
  if (isActive(operation)) return stepOnNodes(operation);
  const nodeId = operation.cleanupNodeIds.find((id) => isReady(view().node(id)));
  return nodeId === undefined ? undefined : (work) => cleanUpOperation(work, nodeId);
}

/** Queues the scheduled operations and retries that are due. Returns the next due time. */
async function queueScheduled(context: ControllerContext): Promise<Millis | undefined> {
  const view = context.view();
  const config = configIn(view);
  if (!config || isRehearsal(view)) return undefined;
  const now = context.clock.now();
  const due = dueTimes(config);
  const [backup, verify] = [due.backup, due.verify].map((time) => time !== undefined && time <= now);
  const active = operationsIn(view).filter(isActive);
  const isUnderWay = (instance: VolumeInstance | undefined) =>
    active.some((each) =>
      instance ? involvesVolume(each, instance.name) && each.kind !== "verify" : each.kind === "backup",
    );
  const included = backedUpInstances(view);
  const extras = [...included, undefined]
    .filter((instance) => !isUnderWay(instance))
    .map((instance) => ({
      instance,
      at: nextExtraBackupTime(view, config, instance) ?? Number.POSITIVE_INFINITY,
    }));
  const extra = extras.filter(({ at }) => at <= now).map(({ instance }) => instance);
  const pollAt = now + POLL_INTERVAL_MS;
  if (!backup && !verify && extra.length === 0)
    return minOf([due.backup ?? [], due.verify ?? [], extras.map(({ at }) => at), pollAt].flat());
  const isWanted = (instance: VolumeInstance) =>
    extra.includes(instance) || (backup && ownScheduleOf(instance.services, instance.name) === undefined);
  const drafts = [
    ...operationsOn(view, "backup", included.filter(isWanted)),
    ...(backup || extra.includes(undefined) ? [draft("backup")] : []),
    ...(backup ? [draft("prune")] : []),
    ...(verify ? verificationsOf(view, []) : []),
  ];
  const queued = active.filter(({ phase }) => phase === Phase.PHASE_WAITING);
  const key = ({ kind, volumes, fromNodeId }: Operation) =>
    `${kind} ${volumes.map(({ name }) => name).sort()} ${fromNodeId}`;
  const { writes } = assignOperationIds(
    view,
    drafts.filter((each) => !queued.some((other) => key(other) === key(each))),
    now,
  );
  const handled = { ...config, ...(backup && { backedUpUntil: now }), ...(verify && { verifiedUntil: now }) };
  await context.propose([write([BACKUP_CONFIGS.put(handled, config.meta?.version), ...writes])]);
  return now;
}

/** Starts the queued operations that conflict with no running operation. */
async function admit(context: ControllerContext, executor: StepExecutor): Promise<void> {
  const all = operationsIn(context.view());
  const busy = all.filter(
    (each) => (isActive(each) && each.phase > Phase.PHASE_WAITING) || executor.isBusy(each.id),
  );
  const waiting = all.filter(({ phase }) => phase === Phase.PHASE_WAITING);
  const admitted: Operation[] = [];
  const isRestoreWaiting = waiting.some(({ kind }) => kind === "restore");
  const prune = busy.find(({ kind, phase }) => kind === "prune" && phase === Phase.PHASE_RUNNING);
  if (isRestoreWaiting && prune) {
    // restic can be interrupted at any point of a prune
    const postponed = { ...prune, phase: Phase.PHASE_WAITING, phaseSince: context.clock.now(), message: "" };
    return await context.propose([write([OPERATIONS.put(postponed, prune.meta?.version)])]);
  }
  // Restores and moves go first, because a user is waiting for them.
  for (const operation of [
    ...waiting.filter(replacesData),
    ...waiting.filter((each) => !replacesData(each)),
  ]) {
    if (isRestoreWaiting && operation.kind === "prune") continue;
    const others = [...busy, ...admitted];
    if (others.some((other) => mustWaitFor(operation, other))) continue;
    if (!replacesData(operation) || others.filter(replacesData).length < MAX_REPLACEMENTS)
      admitted.push(operation);
  }
  const begun = { phase: Phase.PHASE_RUNNING, phaseSince: context.clock.now() };
  const writes = admitted.map((operation) =>
    OPERATIONS.put({ ...operation, ...begun }, operation.meta?.version),
  );
  if (writes.length > 0) await context.propose([write(writes)]);
}

/**
 * Whether `next` has to wait for `other`. Backups take turns, since restic removes snapshots only while nothing else locks the
 * repository. A verification waits for the backups before it, but only the removal of snapshots waits for a verification.
 */
export function mustWaitFor(next: Operation, other: Operation): boolean {
  if (other.kind === "verify") return next.kind === "verify" || next.kind === "prune";
  const kinds = [next.kind, other.kind];
  return (
    (!replacesData(next) && !replacesData(other)) ||
    (kinds.includes("prune") && kinds.includes("restore")) ||
    next.volumes.some(({ name }) => involvesVolume(other, name))
  );
}

function retentionOf(operation: Operation): number {
  const canBeUndone = operation.kind === "restore" && operation.kept;
  return canBeUndone || leavesOriginals(operation) ? UNDO_MS : RETENTION_MS;
}

async function deleteExpired({ view, clock, propose }: ControllerContext): Promise<void> {
  const old = operationsIn(view())
    .slice(0, -KEPT_OPERATIONS)
    .filter((each) => !isActive(each) && each.phaseSince + retentionOf(each) < clock.now())
    .filter(({ cleanupNodeIds }) => !cleanupNodeIds.some((id) => view().node(id)));
  if (old.length > 0) await propose([write(old.map(({ id }) => OPERATIONS.remove(id)))]);
}
