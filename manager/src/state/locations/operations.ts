// Queries on volume operations, and their effect on tasks.
import type { VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Operation, Phase, type RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import type { StoreView } from "../store/mod.ts";
import { nodeName } from "../task-texts.ts";

/** Whether the operation has not ended. */
export function isActive({ phase }: Operation): boolean {
  return phase < Phase.PHASE_SUCCEEDED;
}

/** Whether the operation changes its volumes' content or node. */
export function replacesData({ kind }: Operation): boolean {
  return kind === "move" || kind === "restore";
}

/** Whether the operation works on the volume. */
export function involvesVolume({ volumes }: Operation, name: string): boolean {
  return volumes.some((volume) => volume.name === name);
}

/** All operations, oldest first. */
export function operationsIn(view: StoreView): Operation[] {
  return view.list(OPERATIONS).sort((a, b) => Number(a.id) - Number(b.id));
}

/** The volume's move or restore in progress. */
export function replacementOf(view: StoreView, name: string): Operation | undefined {
  return view
    .list(OPERATIONS)
    .find((operation) => isActive(operation) && replacesData(operation) && involvesVolume(operation, name));
}

/** Whether a restore that began after this time has installed the volume, from a source that `counts`. An undo has none. */
export function wasRestoredSince(
  view: StoreView,
  name: string,
  time: number,
  counts: (source?: RepositorySnapshot) => boolean = () => true,
): boolean {
  return view
    .list(OPERATIONS)
    .some(
      ({ kind, meta, volumes, snapshot }) =>
        kind === "restore" &&
        meta.createdAt >= time &&
        volumes.some(
          (each) => each.name === name && each.toCreatedAt !== 0 && counts(each.snapshot ?? snapshot),
        ),
    );
}

/** Whether a restore has left the original volumes on another node, with the writes since their backup. */
export function leavesOriginals({ kind, fromNodeId, toNodeId }: Operation): boolean {
  return kind === "restore" && fromNodeId !== "" && fromNodeId !== toNodeId;
}

/** Whether no task may use the operation's volumes now. */
export function locksVolumes({ phase }: Operation): boolean {
  return phase >= Phase.PHASE_STOPPING && phase <= Phase.PHASE_SWITCHING;
}

/** The copies of a volume that the operation replaces. */
export function replacedCopies({ fromNodeId, toNodeId }: Operation, copies: VolumeCopy[]): VolumeCopy[] {
  return copies.filter(({ nodeId }) => copies.length === 1 || nodeId === fromNodeId || nodeId === toNodeId);
}

/** "volume data is being moved to node2" */
export function replacementText(view: StoreView, operation: Operation): string {
  const names = operation.volumes.map(({ name }) => name);
  const subject = names.length > 1 ? `volumes ${names.join(", ")} are` : `volume ${names[0]} is`;
  return `${subject} being ${operation.kind === "move" ? "moved to" : "restored on"} ${nodeName(view, operation.toNodeId)}`;
}

/** The failure message for an operation whose tasks did not start after the switchover. */
export function notStartedText(view: StoreView, operation: Operation, problem: string): string {
  const { kind, volumes, fromNodeId, toNodeId, kept } = operation;
  const from = nodeName(view, fromNodeId);
  const rollbackHint =
    kind === "move"
      ? `; ${from} keeps the previous data: to roll back to it, scale the service to 0 and run creel volume adopt ${volumes[0]!.name} ${from}`
      : kept && `; the previous data is in volume ${kept}`;
  return `the data is on ${nodeName(view, toNodeId)} now, but ${problem}${rollbackHint}`;
}

/** Returns the operation in its final phase. After a failure, the target node must clean up its scratch volume. */
export function asFinishedOperation(
  operation: Operation,
  succeeded: boolean,
  message: string,
  now: number,
): Operation {
  const hasScratch = !succeeded && operation.phase > Phase.PHASE_WAITING && operation.toNodeId !== "";
  return {
    ...operation,
    phase: succeeded ? Phase.PHASE_SUCCEEDED : Phase.PHASE_FAILED,
    phaseSince: now,
    message,
    cleanupNodeIds: hasScratch ? [operation.toNodeId] : operation.cleanupNodeIds,
  };
}
