// The steps of restores and moves that run on nodes. Data is staged in scratch volumes and installed once the tasks have
// stopped.

import { type Clock, elapsed, type Millis, messageOf } from "@creel/shared";
import { timeText } from "@creel/shared/cron";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { nodeAddress } from "../../../cluster/grpc/addresses.ts";
import { unmanagedTasks } from "../../../orchestration/loops/lost-tasks.ts";
import { asFinishedOperation, involvesVolume, operationsIn } from "../../../state/locations/mod.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { consistencyGroupsOf } from "../../volume-inventory/consistency-groups.ts";
import {
  allInstances,
  instancesNamed,
  recordedInstances,
  servicesMounting,
} from "../../volume-inventory/instances.ts";
import { mountsOf, restorerOf } from "../../volume-inventory/labels.ts";
import { snapshotText } from "../../volume-inventory/recovery.ts";
import { formatVolumeName, type VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { keptEarlier, previousNodeName } from "../backups/undo.ts";
import type { OperationContext } from "./context.ts";
import { planNewest, unpack, unpackStandby } from "./unpack.ts";

/** While the tasks run, passes are repeated until one is this short, or not much shorter than the one before. */
const SHORT_PASS_MS = 2_000;
const MAX_PASSES = 6;
/** Stands in for `toCreatedAt`, since a directory has no creation time. */
const INSTALLED_FOLDER = -1;

/** Fills scratch volumes on the new node while the tasks run. */
export async function fillScratchVolumes(work: OperationContext): Promise<Partial<Operation>> {
  if (work.operation.unplanned) await work.retry(() => plan(work));
  const { kind, toNodeId, volumes } = work.operation;
  const { clock } = work.context;
  const restored = kind === "restore" ? volumes : [];
  for (const { name, take, replay: own, snapshot = work.operation.snapshot } of restored) {
    if (take !== "" || !snapshot) continue;
    if (snapshot.method === "standby") {
      await work.retry(() => unpackStandby(work, snapshot, name));
      continue;
    }
    const dump = restorerOf(servicesMounting(work.view, snapshot.volume), snapshot.volume);
    const replay = name === volumes[0]?.name ? work.operation.replay : own;
    const value = { snapshot, volume: name, dump, replay, trial: false, prefetch: containersOf(work) };
    await work.retry(() => unpack(work, toNodeId, value));
  }
  if (kind === "move") {
    // a move deletes the standby copy, which must not be newer
    const isMoved = ({ name, nodeId }: VolumeInstance): boolean =>
      nodeId === work.operation.fromNodeId && involvesVolume(work.operation, name);
    await work.retry(() => work.checkLineage(allInstances(work.view).filter(isMoved)));
    await repeatPasses(clock, () => runCopyPass(work, false));
  }
  return { stoppedAt: clock.now() };
}

/** Copies data that is in use, until little is left for the last pass. */
export async function repeatPasses(clock: Clock, copy: () => Promise<void>): Promise<void> {
  for (let passes = 0, before = Number.POSITIVE_INFINITY; passes < MAX_PASSES; passes++) {
    const startedAt = elapsed(clock);
    await copy();
    const took = elapsed(clock) - startedAt;
    if (took < SHORT_PASS_MS || took > 0.7 * before) break;
    before = took;
  }
}

/** The name suffix of the volume or directory that retains the data replaced at `time`. */
export function replacedAt(time: Millis): string {
  return `replaced-${timeText(time).slice(0, 19).replace(/[-:]/g, "").replace("T", "-")}`;
}

/** Plans a preview's copy. It overwrites nothing, so a shortfall is acceptable. */
async function plan(work: OperationContext): Promise<void> {
  const { toNodeId, volumes } = work.operation;
  const plans = await planNewest(
    work,
    toNodeId,
    volumes.flatMap(({ snapshot }) => snapshot ?? []),
  );
  await work.update((operation) => ({
    ...operation,
    volumes: volumes.map((volume, i) => ({ ...volume, ...plans[i] })),
    snapshot: plans[0]?.snapshot,
    replay: plans[0]?.replay,
    unplanned: undefined,
  }));
}

/** Copies each volume's changes since the previous pass. */
export async function runCopyPass(work: OperationContext, last: boolean): Promise<void> {
  const { fromNodeId, toNodeId, volumes } = work.operation;
  for (const { name: volume, fromCreatedAt: createdAt, copiedAt: changedSince } of volumes) {
    const copiedAt = await work.retry(async () => {
      const offer = { volume, createdAt, toNodeId, changedSince, last };
      const offered = (await work.step(fromNodeId, { $case: "offer", value: offer })).offered!;
      const fromAddr = nodeAddress(work.view.node(fromNodeId)!);
      const first = changedSince === 0;
      const value = {
        volume,
        fromNodeId,
        fromAddr,
        offered,
        first,
        last,
        prefetch: first ? containersOf(work) : [],
      };
      await work.step(toNodeId, { $case: "copy", value });
      return offered.at;
    });
    await work.update((operation) => ({
      ...operation,
      volumes: operation.volumes.map((each) => (each.name === volume ? { ...each, copiedAt } : each)),
    }));
  }
}

/** Appends the operation's id if an earlier operation on the volume used the same second. */
function replacedSuffix(view: StoreView, operation: Operation): string {
  const timeOf = ({ meta }: Operation) => replacedAt(meta!.createdAt);
  const time = timeOf(operation);
  const isTaken = operationsIn(view).some(
    (each) =>
      Number(each.id) < Number(operation.id) &&
      each.kept !== "" &&
      operation.volumes.some(({ name }) => involvesVolume(each, name)) &&
      timeOf(each) === time,
  );
  return `${time}${isTaken ? `-${operation.id}` : ""}`;
}

/** Swaps the scratch volumes into place. */
export async function installScratchVolumes(work: OperationContext): Promise<Partial<Operation>> {
  const { kind, toNodeId, volumes } = work.operation;
  const names = volumes.map(({ name }) => name);
  const suffix = replacedSuffix(work.view, work.operation);
  const mountsAs = (name: string) =>
    servicesMounting(work.view, name).flatMap((each) => mountsOf(each, name));
  const [first = {}, ...rest] =
    kind === "restore" ? names.map((name) => mountsAs(name)[0]?.volumeLabels ?? {}) : [];
  const labels = Object.fromEntries(
    Object.entries(first).filter(([key, text]) => rest.every((each) => each[key] === text)),
  );
  const take = Object.fromEntries(
    volumes.filter((each) => each.take !== "").map((each) => [each.name, each.take]),
  );
  const value = { volumes: names, suffix, labels, take, isMove: kind === "move" };
  const installed = await work.retry(() => work.step(toNodeId, { $case: "install", value }));
  const kept = installed.message;
  return {
    kept,
    volumes: volumes.map((each) => ({
      ...each,
      toCreatedAt: installed.numbers[each.name] ?? INSTALLED_FOLDER,
      kept: installed.kept[each.name] ?? (volumes.length === 1 ? kept : ""),
    })),
  };
}

/** The members of the restored volumes' consistency groups that were not restored with them. */
function unrestoredGroupMembers(view: StoreView, operation: Operation): string[] {
  const restored = operation.volumes
    .flatMap(({ name }) => instancesNamed(view, name))
    .filter(({ nodeId }) => nodeId === operation.toNodeId);
  return consistencyGroupsOf(view, restored)
    .flat()
    .map(({ name }) => name)
    .filter((name) => !involvesVolume(operation, name));
}

/** Cleans up and completes the operation. The new data is already in use, so cleanup errors do not fail it. */
export async function completeReplacement(work: OperationContext): Promise<void> {
  const { kind, fromNodeId, toNodeId, volumes, snapshot, kept } = work.operation;
  const [from, to] = [nodeName(work.view, fromNodeId), nodeName(work.view, toNodeId)];
  const problemOf = (step: Promise<unknown>) => step.then(() => "", messageOf);
  const cleanupProblem = await problemOf(work.step(toNodeId, { $case: "tidy", value: { uninstall: [] } }));
  const notes = kept ? [`the previous data is in ${formatVolumeName(kept)} on ${to}`] : [];
  const left = previousNodeName(work.view, work.operation);
  const undone = kind === "restore" && volumes.find((each) => each.kept !== "");
  if (undone) notes.push(`creel backup undo ${left ? undone.kept : undone.name} brings that back`);
  const others = snapshot ? unrestoredGroupMembers(work.view, work.operation) : [];
  if (others.length > 0) notes.push(`its tasks also write to what was not restored: ${others.join(", ")}`);
  for (const { name, points } of volumes)
    if (points?.shortfall) notes.push(`${name} may lack newer data: ${points.shortfall}`);
  const earlier = keptEarlier(work.view, work.operation);
  if (earlier) notes.push(`to undo the restore before that too, run creel backup undo ${earlier}`);
  if (kind === "move") {
    const problem = volumes.every(({ name }) => isSafeWithout(work.view, name, fromNodeId))
      ? await problemOf(work.retry(() => work.step(fromNodeId, { $case: "release", value: { volumes } })))
      : "the new copy could not be confirmed";
    if (problem) notes.push(`${from} keeps its old copy (${problem})`);
  } else if (left) {
    notes.push(
      unmanagedTasks(work.view, fromNodeId).length > 0
        ? `${from} is still running, and its published ports may write to the old data: power it off, or restart creeld there`
        : `${from} keeps its volume, which no service uses any more`,
    );
  }
  const source = snapshot && snapshotText(work.view, snapshot, work.operation.replay);
  const restored = source ? `restored on ${to} from ${source}` : `undid the restore on ${to}`;
  const done = kind === "move" ? `moved from ${from} to ${to}` : restored;
  await work.update((operation) => ({
    ...asFinishedOperation(operation, true, [done, ...notes].join("; "), work.context.clock.now()),
    cleanupNodeIds: cleanupProblem ? [toNodeId] : [],
  }));
}

/** Deletes a finished operation's temporary data on a node. */
export async function cleanUpOperation(work: OperationContext, nodeId: string): Promise<void> {
  const { id, kind, phase, volumes } = work.operation;
  const later = operationsIn(work.view).filter(
    (each) => Number(each.id) > Number(id) && each.phase > Phase.PHASE_WAITING,
  );
  const isUnwanted = (name: string) =>
    isSafeWithout(work.view, name, nodeId) &&
    !later.some((each) => each.toNodeId === nodeId && involvesVolume(each, name));
  const uninstall =
    kind === "move" && phase === Phase.PHASE_FAILED ? volumes.map(({ name }) => name).filter(isUnwanted) : [];
  await work.step(nodeId, { $case: "tidy", value: { uninstall } });
  await work.update((operation) => ({
    ...operation,
    cleanupNodeIds: operation.cleanupNodeIds.filter((each) => each !== nodeId),
  }));
}

/** Whether the volume's data is on other nodes, which are up and have it. */
function isSafeWithout(view: StoreView, name: string, nodeId: string): boolean {
  const instances = recordedInstances(view, name);
  return (
    instances.length > 0 && instances.every((each) => each.nodeId !== nodeId && each.state === "present")
  );
}

function containersOf({ view, operation }: OperationContext) {
  const services = new Set(operation.volumes.flatMap(({ name }) => servicesMounting(view, name)));
  return [...services].flatMap(({ spec }) => spec?.task?.container ?? []);
}
