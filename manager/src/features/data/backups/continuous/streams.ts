// Decides which volumes stream their WAL, whether a chain (an unbroken WAL sequence) is still valid, and which node receives
// it.
import { compareIds } from "@creel/shared";
import type { LogChain, LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Lineage } from "@creel/shared/gen/cluster/v1/lineage.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS, LOG_STREAMS } from "@creel/shared/kinds/backups";
import { relationTo } from "@creel/shared/lineage";
import { involvesVolume, isActive, operationsIn } from "../../../../state/locations/mod.ts";
import { acceptsTasks, isDown, isReady, type StoreView } from "../../../../state/store/mod.ts";
import { configIn } from "../../../volume-inventory/backup-settings.ts";
import { type ContinuousBackupSettings, continuousOf } from "../../../volume-inventory/labels.ts";
import { isRehearsal } from "../../../volume-inventory/recovery.ts";
import type { VolumeInstance } from "../../../volume-inventory/volume-instance.ts";

/** The instance's continuous backup settings, or undefined if it should have no stream. */
export function desiredStreamFor(
  view: StoreView,
  instance: VolumeInstance | undefined,
): ContinuousBackupSettings | undefined {
  if (!instance?.included || !configIn(view) || isRehearsal(view)) return undefined;
  return continuousOf(instance.services, instance.name);
}

/** The number of the last restore that may have changed the volume; 0 if there is none. */
export function lastRestoreOf(view: StoreView, name: string): number {
  const last = operationsIn(view).findLast(
    (each) =>
      each.kind === "restore" &&
      involvesVolume(each, name) &&
      (isActive(each)
        ? each.phase >= Phase.PHASE_INSTALLING
        : each.volumes.some(({ toCreatedAt }) => toCreatedAt !== 0)),
  );
  return Number(last?.id ?? 0);
}

/** Whether the chain still matches the instance's data. A move preserves the chain; a restore invalidates it. */
export function isChainCurrent(
  view: StoreView,
  stream: LogStream,
  { name, nodeId, createdAt }: VolumeInstance,
): boolean {
  if (lastRestoreOf(view, name) > stream.afterOperation) return false;
  if (stream.nodeId === nodeId && stream.createdAt === createdAt) return true;
  const move = operationsIn(view).findLast((each) => each.kind === "move" && involvesVolume(each, name));
  const moved = move?.volumes.find((each) => each.name === name);
  return (
    move?.fromNodeId === stream.nodeId &&
    move.toNodeId === nodeId &&
    moved?.fromCreatedAt === stream.createdAt &&
    moved.toCreatedAt === createdAt &&
    // After a failed move the user may have reverted to the old copy.
    move.phase !== Phase.PHASE_FAILED
  );
}

/** Whether the database has returned to a state before its chain's last upload. Other data is recognized by its system identifier. */
export function hasLeftChain(lineage: Lineage | undefined, { generation }: LogStream): boolean {
  return generation !== undefined && ["older", "diverged"].includes(relationTo(lineage, generation));
}

/** Whether the last backup is a base of the stream's chain. */
export function hasBaseBackup(view: StoreView, { id, chain }: LogStream): boolean {
  return view.of(BACKUP_RECORDS).get(id)?.last?.base?.chainId === chain.id;
}

/** The chain that a new base backup belongs to. Its id is empty if no valid chain exists yet. Undefined for ordinary backups. */
export function chainFor(view: StoreView, instance: VolumeInstance): LogChain | undefined {
  const wanted = continuousOf(instance.services, instance.name);
  if (!wanted) return undefined;
  const stream = view.of(LOG_STREAMS).get(instance.series);
  const isUsable = stream?.chain.layout && isChainCurrent(view, stream, instance);
  return isUsable ? stream.chain : { id: "", database: wanted.database, layout: undefined };
}

/**
 * Picks the node that receives the WAL, or "" if none can. Falls back to the database's own node, unless synchronous commits
 * require a second machine. `failing` lists the receivers that have failed, most recent last.
 */
export function receiverFor(
  view: StoreView,
  { nodeId, receiverId }: Pick<LogStream, "nodeId" | "receiverId">,
  synchronous: boolean,
  failing: string[] = [],
): string {
  const others = view.nodes().filter(({ id }) => id !== nodeId);
  const isPossible = (node: Node) => isReady(node) || (node.id === receiverId && !isDown(node));
  const streams = view.list(LOG_STREAMS);
  const rank = (node: Node): number[] => [
    failing.indexOf(node.id),
    Number(isReady(node) && !acceptsTasks(node)),
    Number(node.id !== receiverId),
    streams.filter((each) => each.receiverId === node.id).length,
  ];
  const [best] = others
    .filter(isPossible)
    .map((node) => ({ id: node.id, rank: rank(node) }))
    .sort((a, b) => a.rank.map((each, i) => each - (b.rank[i] ?? 0)).find(Boolean) ?? compareIds(a.id, b.id));
  return best?.id ?? (synchronous && others.length > 0 ? "" : nodeId);
}

/** Changes or clears the receiver. The previous receiver is listed in `formers` until it has uploaded its WAL. */
export function withReceiver(stream: LogStream, receiverId: string): LogStream {
  if (receiverId === stream.receiverId) return stream;
  const chainId = stream.chain.id;
  const formers = [
    ...stream.formers.filter((each) => each.nodeId !== receiverId || each.chainId !== chainId),
    ...(stream.receiverId ? [{ nodeId: stream.receiverId, chainId }] : []),
  ];
  return { ...stream, receiverId, formers, streaming: false };
}

/** The volume's queued or running backup. */
export function activeBackupOf(view: StoreView, name: string): Operation | undefined {
  return operationsIn(view).find(
    (each) => each.kind === "backup" && isActive(each) && involvesVolume(each, name),
  );
}
