import { type Millis, messageOf, minOf } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { StandbyStep } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT, type WithMeta, write } from "@creel/shared/kind";
import { BACKUP_RECORDS, OPERATIONS } from "@creel/shared/kinds/backups";
import { KEPT_COPIES, STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { relationTo } from "@creel/shared/lineage";
import { isFolder } from "@creel/shared/volume-mounts";
import type { Controller, ControllerContext } from "../../../orchestration/controllers/controller.ts";
import {
  asksForChoice,
  isAccepted,
  keptCopyId,
  keptStandby,
  replacementOf,
} from "../../../state/locations/mod.ts";
import { type ChangeSet, hasChangesOf, isReady, type StoreView } from "../../../state/store/mod.ts";
import { instancesNamed } from "../../volume-inventory/instances.ts";
import { runVolumeStep } from "../../volume-inventory/steps.ts";
import { checkLineage } from "../backups/lineage/check.ts";
import { awaitsMachine, discoverKeptCopies, isStillKept } from "./discover.ts";
import { expiryOf, hasShrunkSince, isSurplus, whyNeeded } from "./rules.ts";
import { measure, removeData } from "./steps.ts";

const RETRY_MS = 60_000;
const LIST_TIMEOUT_MS = 30_000;

/** Records the kept copies, measures them, and removes those that rules.ts allows. */
export class KeptCopyController implements Controller {
  /** The discovered directories that turned out not to exist. */
  readonly #absent = new Set<string>();
  /** By node: since when it was ready when its standby copies were last compared with the records. */
  readonly #surveyed = new Map<string, Millis | undefined>();
  /** By copy or node: when its failed work is retried. */
  readonly #retryAt = new Map<string, Millis>();

  concerns(changes: ChangeSet): boolean {
    return (
      changes.nodes.size + changes.volumes.size > 0 ||
      hasChangesOf(changes, KEPT_COPIES, OPERATIONS, BACKUP_RECORDS)
    );
  }

  async run(context: ControllerContext): Promise<Millis | undefined> {
    const { view, clock, logger } = context;
    for (const [id, at] of this.#retryAt) if (at <= clock.now()) this.#retryAt.delete(id);
    const attempt = async (id: string, work: () => Promise<void>): Promise<void> => {
      if (this.#retryAt.has(id)) return;
      await work().catch((error: unknown) => {
        logger.info({ id, error: messageOf(error) }, "work on a kept copy has failed");
        this.#retryAt.set(id, clock.now() + RETRY_MS);
      });
    };
    for (const copy of discoverKeptCopies(view()))
      if (!view().of(KEPT_COPIES).get(copy.id)) await attempt(copy.id, () => this.#record(context, copy));
    for (const copy of view().list(KEPT_COPIES)) await attempt(copy.id, () => maintain(context, copy));
    const hasStandbys = view().nodes().length > 1;
    for (const node of view().nodes())
      if (hasStandbys && isReady(node) && this.#surveyed.get(node.id) !== node.status?.since)
        await attempt(node.id, () => this.#survey(context, node));
    const expiries = view()
      .list(KEPT_COPIES)
      .filter((copy) => !awaitsMachine(view(), copy))
      .flatMap((copy) => expiryOf(copy) ?? []);
    const times = [...this.#retryAt.values(), ...expiries.map((at) => Math.max(at, clock.now() + RETRY_MS))];
    return times.length > 0 ? minOf(times) : undefined;
  }

  async #record(context: ControllerContext, copy: KeptCopy): Promise<void> {
    const { id, nodeId, name, originals, reason, time } = copy;
    const view = context.view();
    // Its node may return after the operation's record has expired. A directory, which no prune removes, waits for that.
    if (!isReady(view.node(nodeId))) {
      if (reason === "left" && !isFolder(name))
        await context.propose([write([KEPT_COPIES.put(copy, ABSENT)])]);
      return;
    }
    if (this.#absent.has(`${id} ${time}`)) return;
    const measured = await measure(context, view, copy);
    if (!measured) return void this.#absent.add(`${id} ${time}`);
    // a later restore renames a volume that was left on its node
    const left =
      reason === "replaced" ? view.of(KEPT_COPIES).get(keptCopyId(nodeId, originals[0] ?? "")) : undefined;
    const mayExpire = !isFolder(name) && (left ? left.ancestor !== undefined : reason === "left");
    const { bytes, ancestor } = measured;
    const next = { ...copy, bytes, time: left?.time ?? time, ancestor: mayExpire ? ancestor : undefined };
    await context.propose([write([KEPT_COPIES.put(next, ABSENT)])]);
  }

  /** After a disk snapshot, the managers may not know a standby copy, or its node may have lost it. */
  async #survey({ view, peers, signal, propose }: ControllerContext, node: Node): Promise<void> {
    const before = view();
    const step = { $case: "standby", value: StandbyStep.fromPartial({ action: "list", copy: {} }) } as const;
    const { held } = await runVolumeStep(peers, node, step, { signal, timeoutMs: LIST_TIMEOUT_MS });
    const isKnown = (state: StoreView, id: string): boolean =>
      Boolean(state.of(STANDBY_COPIES).get(id) ?? state.of(KEPT_COPIES).get(id));
    const unknown = held.filter(({ id }) => !isKnown(before, id) && !isKnown(view(), id));
    const doubtful = view()
      .list(KEPT_COPIES)
      .filter(
        ({ id, nodeId, standby }) => standby && nodeId === node.id && !held.some((each) => each.id === id),
      );
    // a forgotten move may have filled a volume that was empty
    const empty = view()
      .list(KEPT_COPIES)
      .filter(({ nodeId, reason, isObsolete }) => nodeId === node.id && reason === "later" && isObsolete);
    const writes = [
      ...empty.map((copy) => KEPT_COPIES.put({ ...copy, bytes: -1, isObsolete: false }, copy.meta.version)),
      ...unknown.map((copy) => keptStandby({ ...copy, nodeId: node.id }, "newer")),
      // measuring them shows whether they exist
      ...doubtful.map((copy) => KEPT_COPIES.put({ ...copy, bytes: -1 }, copy.meta.version)),
    ];
    if (writes.length > 0) await propose([write(writes)]);
    this.#surveyed.set(node.id, node.status?.since);
  }
}

/** Takes a copy's next step. Its write causes another run. */
async function maintain(context: ControllerContext, copy: WithMeta<KeptCopy>): Promise<void> {
  const view = context.view();
  if (awaitsMachine(view, copy)) return;
  const { id, meta, nodeId, name, standby } = copy;
  const isVolume = !standby && !isFolder(name);
  const engineId = copy.engineId || (isVolume && view.node(nodeId)?.description?.engineId) || undefined;
  const change = await changeOf(context, view, copy);
  if (change === undefined && engineId === copy.engineId) return;
  const next: ObjectWrite =
    change === "forget"
      ? KEPT_COPIES.remove(id, meta.version)
      : KEPT_COPIES.put({ ...copy, ...change, engineId }, meta.version);
  await context.propose([write([next])]);
}

async function changeOf(
  context: ControllerContext,
  view: StoreView,
  copy: WithMeta<KeptCopy>,
): Promise<Partial<KeptCopy> | "forget" | undefined> {
  const { nodeId, name, reason, bytes, ancestor, originals, standby } = copy;
  if (originals.some((each) => replacementOf(view, each))) return undefined;
  if (!isStillKept(view, copy)) return "forget";
  // the record stays as long as the node reports the volume, which would otherwise be recorded again
  if (copy.isObsolete && !standby) return undefined;
  if (asksForChoice(copy) && isAccepted(view, copy)) return { isAccepted: true };
  if (ancestor && hasShrunkSince(view, copy)) return { ancestor: undefined };
  if (!isReady(view.node(nodeId))) return undefined;
  if (copy.isObsolete) return await removeData(context, view, copy).then(() => "forget");
  if (bytes < 0) {
    // its node moves a generation out of its standby copy at the next step on that
    const source = view.list(STANDBY_COPIES).find(({ keptGeneration }) => keptGeneration === copy.id);
    if (source) await measure(context, view, { ...copy, standby: source });
    const measured = await measure(context, view, copy);
    if (standby || isFolder(name)) return measured ? { bytes: measured.bytes } : "forget";
    return {
      bytes: measured?.bytes ?? 0,
      ancestor: reason === "left" ? measured?.ancestor : undefined,
      // a command on the wrong node creates an empty volume
      isObsolete: reason === "later" && (!measured || measured.isEmpty === true),
    };
  }
  if (whyNeeded(view, copy)) return undefined;
  if (isSurplus(view, copy)) return { isObsolete: true };
  if (context.clock.now() < (expiryOf(copy) ?? Infinity)) return undefined;
  if (!(await isAncestor(context, copy))) return { ancestor: undefined };
  return await removeData(context, view, copy).then(() => "forget");
}

/** Whether the copy is still unchanged, and a service uses data that descends from it. */
async function isAncestor(context: ControllerContext, copy: KeptCopy): Promise<boolean> {
  const [name = ""] = copy.originals;
  const live = instancesNamed(context.view(), name).filter(({ services }) => services.length > 0);
  const ancestor = (await measure(context, context.view(), copy))?.ancestor;
  if (!ancestor || live.length !== 1) return false;
  const lineage = (await checkLineage(context, live, { readsAll: true })).get(name);
  return relationTo(lineage, ancestor) === "descends" && whyNeeded(context.view(), copy) === undefined;
}
