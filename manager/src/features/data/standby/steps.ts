// Steps that update a standby copy, for a refresh or a promotion. A new generation takes effect only once it is stored in Raft.

import { CreelError, invalid, type NonEmpty, sleep } from "@creel/shared";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Lineage } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { StandbyCopy, type StandbyShrink } from "@creel/shared/gen/cluster/v1/standby.ts";
import { type Offered, StandbyStep, type StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { KEPT_COPIES, STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { headOf, relationTo } from "@creel/shared/lineage";
import { SHRINK } from "@creel/shared/shrink";
import { nodeAddress } from "../../../cluster/grpc/addresses.ts";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { keptStandby } from "../../../state/locations/mod.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { instancesNamed } from "../../volume-inventory/instances.ts";
import { writerOf } from "../../volume-inventory/recovery.ts";
import { runVolumeStep } from "../../volume-inventory/steps.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { checkLineage } from "../backups/lineage/check.ts";

const WATCH_MS = 1_000;
const PREFETCH_MS = 10 * 60_000;

const randomId = ({ random }: ControllerContext): string => Buffer.from(random.bytes(6)).toString("hex");

/** Runs a step on a node. The node cancels any earlier step for this copy, and rejects steps with a stale record version. */
export async function runStandbyStep(
  { view, peers, signal, clock }: ControllerContext,
  nodeId: string,
  step: Pick<StandbyStep, "action" | "copy"> & Partial<StandbyStep>,
): Promise<StepResult> {
  const node = view().node(nodeId);
  if (!node || isDown(node)) throw invalid(`${nodeName(view(), nodeId)} is down`);
  const { id, meta } = step.copy;
  const kind = { $case: "standby", value: StandbyStep.fromPartial(step) } as const;
  const limit = step.action === "prefetch" && { timeoutMs: PREFETCH_MS };
  // Abort once the node is marked down: a dead connection takes minutes to fail, and would block the next refresh.
  const finished = new AbortController();
  const either = AbortSignal.any([signal, finished.signal]);
  const rejectWhenDown = async (): Promise<never> => {
    while (!either.aborted && !isDown(view().node(nodeId))) await sleep(clock, WATCH_MS, either);
    throw invalid(`${nodeName(view(), nodeId)} is down`);
  };
  const request = { operationId: `standby-${id}-${writerOf(view())}`, version: meta?.version ?? 0 };
  return await Promise.race([
    runVolumeStep(peers, node, kind, { ...request, signal: either, ...limit }),
    rejectWhenDown(),
  ]).finally(() => finished.abort());
}

/** Stores `more` with it. Fails if the record has changed meanwhile. */
export async function updateStandbyCopy(
  { view, propose }: ControllerContext,
  copy: StandbyCopy,
  change: Partial<StandbyCopy>,
  more: ObjectWrite[] = [],
): Promise<StandbyCopy> {
  await propose([write([STANDBY_COPIES.put({ ...copy, ...change }, copy.meta?.version ?? ABSENT), ...more])]);
  const stored = view().of(STANDBY_COPIES).get(copy.id);
  if (!stored) throw new CreelError("out_of_sequence");
  return stored;
}

/** The record of a copy that has no node yet. */
export function blankCopy(context: ControllerContext, instances: NonEmpty<VolumeInstance>): StandbyCopy {
  const sources = instances.map(({ name, createdAt }) => ({ name, createdAt }));
  return StandbyCopy.fromPartial({ id: randomId(context), sourceNodeId: instances[0].nodeId, sources });
}

/**
 * Removes unfinished generations. If the node lacks the recorded one, because it or the managers were rewound, records what it
 * has instead. `capacity` is the node's free space.
 */
export async function prepareStandby(
  context: ControllerContext,
  copy: StandbyCopy,
): Promise<{ copy: StandbyCopy; capacity: number | undefined }> {
  const { ready, held, numbers } = await runStandbyStep(context, copy.nodeId, { action: "prune", copy });
  const { generation = "", time = 0, offeredAt = 0, sources = copy.sources } = held[0] ?? {};
  const found = { generation, time, offeredAt, sources, fingerprint: "" };
  return {
    copy: !ready && copy.generation !== generation ? await updateStandbyCopy(context, copy, found) : copy,
    capacity: numbers.capacity,
  };
}

/** The changes to a copy's record and to kept copies, which must be stored together. */
export interface Transfer {
  change: Partial<StandbyCopy>;
  writes: ObjectWrite[];
}

/** Transfers the next generation to the standby node. Undefined if the data does not descend from the copy, which is then kept. */
export async function transferGeneration(
  context: ControllerContext,
  copy: StandbyCopy,
  instances: VolumeInstance[],
  { capacity, last }: Pick<StandbyStep, "capacity" | "last">,
): Promise<Transfer | undefined> {
  const startedAt = Math.floor(context.clock.now());
  const source = context.view().node(copy.sourceNodeId);
  const { captured } = await runStandbyStep(context, copy.sourceNodeId, {
    action: "capture",
    copy,
    capacity,
    last,
  });
  if (!captured || !source) throw invalid("its node has captured nothing");
  const { offers, fingerprint, delay, version, pausedFor } = captured;
  if (!offers[0]) return { change: { time: startedAt }, writes: [] };
  // After the capture, so that a disk snapshot with this generation has all the captured writes.
  const lineages = await checkLineage(context, instances, { advance: true, isFinal: last });
  if (!context.view().of(STANDBY_COPIES).get(copy.id)) return undefined;
  const sources = copy.sources.map((each) => {
    const lineage = lineages.get(each.name);
    return { ...each, lineage: lineage && headOf(lineage) };
  });
  const generation = randomId(context);
  const change = {
    generation,
    sources,
    fingerprint,
    pausedFor,
    time: startedAt + delay,
    offeredAt: offers[0].at,
  };
  const next = { ...copy, ...change, meta: undefined, keptGeneration: undefined };
  const receive = { copy, generation, next, offers, fromAddr: nodeAddress(source) };
  const { shrink, numbers } = await runStandbyStep(context, copy.nodeId, { action: "receive", ...receive });
  if ((await runStandbyStep(context, source.id, { action: "version", copy, last })).message !== version)
    throw invalid("the local copy changed during the transfer");
  const keptGeneration = shrink && copy.generation;
  const before = { ...copy, id: copy.generation, keptGeneration: undefined };
  const kept = shrink ? [keptFromBeforeShrink(before, shrink)] : [];
  return {
    change: { ...change, keptGeneration },
    writes: [...reassessShrinks(context.view(), copy, { sizes: numbers, lineages, offers }), ...kept],
  };
}

/** The write that keeps the last generation from before its source lost its data. */
export function keptFromBeforeShrink(copy: StandbyCopy, shrink: StandbyShrink): ObjectWrite {
  return keptStandby(copy, shrink.startedEmpty ? "emptied" : "shrunk", shrink);
}

/** The data of a new generation. `offers` are in the order of the copy's sources. */
interface Received {
  sizes: Record<string, number>;
  lineages: Map<string, Lineage>;
  offers: Offered[];
}

/**
 * Updates the copies from before a shrink for what has become of the data.
 *
 * If it has returned to an earlier backup, such a copy has writes from after that backup, so no later shrink may displace it. If the
 * same data has grown again, as a compacted log does, the warning ends; a database that was initialized on the empty volume does not
 * count. The copy stays even then: size does not show that the data has its writes.
 */
function reassessShrinks(
  view: StoreView,
  { sources, sourceNodeId }: StandbyCopy,
  { sizes, lineages, offers }: Received,
): ObjectWrite[] {
  const isOnlyInstance = (name: string): boolean => instancesNamed(view, name).length === 1;
  return view.list(KEPT_COPIES).flatMap((kept) => {
    const { reason, shrink, standby } = kept;
    const index = sources.findIndex(({ name }) => name === shrink?.name);
    if (reason === "newer" || !shrink || !standby || index < 0 || kept.isObsolete) return [];
    if (!isOnlyInstance(shrink.name) && standby.sourceNodeId !== sourceNodeId) return [];
    const relations = standby.sources.map(({ name, lineage }) =>
      lineage ? relationTo(lineages.get(name), lineage) : "descends",
    );
    if (relations.includes("older") || relations.includes("diverged"))
      return KEPT_COPIES.put({ ...kept, reason: "newer" });
    if (reason !== "shrunk" || kept.isAccepted) return [];
    if (offers[index]?.startedEmpty) return KEPT_COPIES.put({ ...kept, reason: "emptied" });
    const hasRegrown = (sizes[shrink.name] ?? 0) >= SHRINK.regrown * shrink.bytes;
    const descends = relations.every((each) => each === "descends");
    return hasRegrown && descends ? KEPT_COPIES.put({ ...kept, isAccepted: true }) : [];
  });
}
