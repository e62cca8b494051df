import { type Millis, messageOf } from "@creel/shared";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIGS, OPERATIONS } from "@creel/shared/kinds/backups";
import type { NodeConnector } from "@creel/shared/tls";
import type { Controller, ControllerContext } from "../../controllers/controller.ts";
import { type ChangeSet, changesOf, isReady } from "../../store/mod.ts";
import { concerns, isActive, operationsIn, replacesData } from "../../volumes/mod.ts";
import { backupsOf, numbered, verificationsOf } from "../requests.ts";
import { configIn, dueTimes } from "../settings.ts";
import { runAndRecord } from "./backups.ts";
import { hasWork, runPhase, tidy } from "./replacements.ts";
import { Work } from "./work.ts";

/** Restores and moves at the same time. */
const MAX_REPLACEMENTS = 4;
/** Operations that have ended are kept for an hour, and the last ones for longer. */
const KEPT_MS = 3_600_000;
const KEPT_OPERATIONS = 100;
const RETRY_MS = 10_000;

/** Starts the regular backups, and carries the operations on volumes through. */
export class VolumeController implements Controller {
  readonly #peers: NodeConnector;
  readonly #working = new Map<string, Work>();
  /** When work that could not store its result is tried again. */
  readonly #retryAt = new Map<string, Millis>();
  #awaitsNodes = false;

  constructor(peers: NodeConnector) {
    this.#peers = peers;
  }

  concerns(changes: ChangeSet): boolean {
    if (this.#awaitsNodes && changes.nodes.size > 0) return true;
    return (
      changes.objects.size > 0 &&
      changesOf(OPERATIONS, changes).length + changesOf(BACKUP_CONFIGS, changes).length > 0
    );
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const due = await startRegular(context);
    await admit(context, this.#working);
    await forgetOld(context);
    const now = context.clock.now();
    for (const [id, at] of this.#retryAt) if (at <= now) this.#retryAt.delete(id);
    const operations = operationsIn(context.view());
    for (const operation of operations) this.#attend(context, operation);
    this.#awaitsNodes = operations.some(({ untidyNodeIds }) => untidyNodeIds.length > 0);
    return [...due, ...this.#retryAt.values()].sort((a, b) => a - b)[0];
  }

  #attend(context: ControllerContext, operation: Operation): void {
    const { id } = operation;
    const current = this.#working.get(id);
    if (current && current.phase !== operation.phase) current.abort();
    const job = current || this.#retryAt.has(id) ? undefined : jobFor(context, operation);
    if (!job) return;
    const work = new Work(context, this.#peers, operation);
    this.#working.set(id, work);
    void job(work)
      .catch((error: unknown) => {
        if (work.signal.aborted) return;
        context.logger.warn(
          { operation: id, error: messageOf(error) },
          "could not go on with an operation; trying again",
        );
        this.#retryAt.set(id, context.clock.now() + RETRY_MS);
      })
      .finally(() => {
        this.#working.delete(id);
        context.wake();
      });
  }
}

function jobFor(
  { view }: ControllerContext,
  operation: Operation,
): ((work: Work) => Promise<void>) | undefined {
  if (isActive(operation))
    return !hasWork(operation) ? undefined : replacesData(operation) ? runPhase : runAndRecord;
  const nodeId = operation.untidyNodeIds.find((id) => isReady(view().node(id)));
  return nodeId === undefined ? undefined : (work) => tidy(work, nodeId);
}

/** Adds the operations of the regular backup and verification that are due; returns when the next ones are. */
async function startRegular(context: ControllerContext): Promise<Millis[]> {
  const view = context.view();
  const config = configIn(view);
  if (!config) return [];
  const now = context.clock.now();
  const due = dueTimes(config);
  const [backup, verify] = [due.backup, due.verify].map((time) => time !== undefined && time <= now);
  if (!backup && !verify) return [due.backup, due.verify].filter((time) => time !== undefined);
  const queued = operationsIn(view).filter(({ phase }) => phase === Phase.PHASE_WAITING);
  const key = ({ kind, volumes, fromNodeId }: Operation) => `${kind} ${volumes[0]?.name} ${fromNodeId}`;
  const drafts = [...(backup ? backupsOf(view, []) : []), ...(verify ? verificationsOf(view, []) : [])];
  const { writes } = numbered(
    view,
    drafts.filter((draft) => !queued.some((other) => key(other) === key(draft))),
    now,
  );
  const handled = { ...config, ...(backup && { backedUpUntil: now }), ...(verify && { verifiedUntil: now }) };
  await context.propose([write([BACKUP_CONFIGS.put(handled, config.meta?.version), ...writes])]);
  return [now];
}

/** Lets the waiting operations begin that no other one is in the way of. */
async function admit(context: ControllerContext, working: ReadonlyMap<string, Work>): Promise<void> {
  const all = operationsIn(context.view());
  const busy = all.filter(
    (each) => (isActive(each) && each.phase > Phase.PHASE_WAITING) || working.has(each.id),
  );
  const waiting = all.filter(({ phase }) => phase === Phase.PHASE_WAITING);
  const admitted: Operation[] = [];
  // somebody waits for a restore or a move
  for (const operation of [
    ...waiting.filter(replacesData),
    ...waiting.filter((each) => !replacesData(each)),
  ]) {
    const others = [...busy, ...admitted];
    if (others.some((other) => excludes(operation, other))) continue;
    if (!replacesData(operation) || others.filter(replacesData).length < MAX_REPLACEMENTS)
      admitted.push(operation);
  }
  const begun = { phase: Phase.PHASE_RUNNING, phaseSince: context.clock.now() };
  const writes = admitted.map((operation) =>
    OPERATIONS.put({ ...operation, ...begun }, operation.meta?.version),
  );
  if (writes.length > 0) await context.propose([write(writes)]);
}

/** Backups take turns, since restic removes snapshots only while nothing else locks the repository. Restores take no lock. */
function excludes(a: Operation, b: Operation): boolean {
  const kinds = [a.kind, b.kind];
  return (
    (!replacesData(a) && !replacesData(b)) ||
    (kinds.includes("prune") && kinds.includes("restore")) ||
    a.volumes.some(({ name }) => concerns(b, name))
  );
}

async function forgetOld({ view, clock, propose }: ControllerContext): Promise<void> {
  const old = operationsIn(view())
    .slice(0, -KEPT_OPERATIONS)
    .filter((each) => !isActive(each) && each.phaseSince + KEPT_MS < clock.now())
    .filter(({ untidyNodeIds }) => !untidyNodeIds.some((id) => view().node(id)));
  if (old.length > 0) await propose([write(old.map(({ id }) => OPERATIONS.remove(id)))]);
}
