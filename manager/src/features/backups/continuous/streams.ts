// Which volumes have a stream of their log, when its chain ends, and which node receives it.
import { compareIds } from "@creel/shared";
import type { LogChain, LogStream } from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { BACKUP_RECORDS, LOG_STREAMS } from "@creel/shared/kinds/backups";
import { concerns, isActive, operationsIn } from "../../../state/locations/mod.ts";
import { acceptsTasks, isDown, isReady, type StoreView } from "../../../state/store/mod.ts";
import type { Holding } from "../holding.ts";
import { type Continuous, continuousOf } from "../labels.ts";
import { isRehearsal } from "../recovery.ts";
import { configIn } from "../settings.ts";

/** What the labels ask of a holding's stream; undefined if it is to have none. */
export function wantedFor(view: StoreView, holding: Holding | undefined): Continuous | undefined {
  if (!holding?.included || !configIn(view) || isRehearsal(view)) return undefined;
  return continuousOf(holding.services, holding.name);
}

/** The number of the last restore that may have changed the volume; 0 if there is none. */
export function lastRestoreOf(view: StoreView, name: string): number {
  const last = operationsIn(view).findLast(
    (each) =>
      each.kind === "restore" &&
      concerns(each, name) &&
      (isActive(each)
        ? each.phase >= Phase.PHASE_INSTALLING
        : each.volumes.some(({ toCreatedAt }) => toCreatedAt !== 0)),
  );
  return Number(last?.id ?? 0);
}

/** Whether the holding's data is that of the chain: only a move takes it to another volume, and no restore has changed it. */
export function isCurrent(view: StoreView, stream: LogStream, { name, nodeId, createdAt }: Holding): boolean {
  if (lastRestoreOf(view, name) > stream.afterOperation) return false;
  if (stream.nodeId === nodeId && stream.createdAt === createdAt) return true;
  const move = operationsIn(view).findLast((each) => each.kind === "move" && concerns(each, name));
  const moved = move?.volumes.find((each) => each.name === name);
  return (
    move?.fromNodeId === stream.nodeId &&
    move.toNodeId === nodeId &&
    moved?.fromCreatedAt === stream.createdAt &&
    moved.toCreatedAt === createdAt &&
    // its tasks have not started after it, so the user may have gone back to the old copy
    move.phase !== Phase.PHASE_FAILED
  );
}

/** Whether the last backup is a base of the stream's chain. */
export function hasBase(view: StoreView, { id, chain }: LogStream): boolean {
  return view.of(BACKUP_RECORDS).get(id)?.last?.base?.chainId === chain.id;
}

/** The chain for which a backup of the holding is a base; without an id while it has none; undefined for an ordinary backup. */
export function chainFor(view: StoreView, holding: Holding): LogChain | undefined {
  const wanted = continuousOf(holding.services, holding.name);
  if (!wanted) return undefined;
  const stream = view.of(LOG_STREAMS).get(holding.series);
  const isUsable = stream?.chain.layout && isCurrent(view, stream, holding);
  return isUsable ? stream.chain : { id: "", database: wanted.database, layout: undefined };
}

/**
 * The node that is to receive the log; empty if none can. The database's own does while no other one can, unless commits are to wait
 * for a second machine. `failing`: those that have not managed to, the last one at the end.
 */
export function receiverFor(
  view: StoreView,
  { nodeId, receiverId }: Pick<LogStream, "nodeId" | "receiverId">,
  synchronous: boolean,
  failing: string[] = [],
): string {
  const others = view.nodes().filter(({ id }) => id !== nodeId);
  const isPossible = (node: Node) => isReady(node) || (node.id === receiverId && !isDown(node));
  const load = ({ id }: Node) =>
    view
      .of(LOG_STREAMS)
      .list()
      .filter((each) => each.receiverId === id).length;
  const rank = (node: Node): number[] => [
    failing.indexOf(node.id),
    Number(isReady(node) && !acceptsTasks(node)),
    Number(node.id !== receiverId),
    load(node),
  ];
  const [best] = others
    .filter(isPossible)
    .map((node) => ({ id: node.id, rank: rank(node) }))
    .sort((a, b) => a.rank.map((each, i) => each - (b.rank[i] ?? 0)).find(Boolean) ?? compareIds(a.id, b.id));
  return best?.id ?? (synchronous && others.length > 0 ? "" : nodeId);
}

/** The stream with another receiver, or none. The former one has to store what it has. */
export function withReceiver(stream: LogStream, receiverId: string): LogStream {
  if (receiverId === stream.receiverId) return stream;
  const chainId = stream.chain.id;
  const formers = [
    ...stream.formers.filter((each) => each.nodeId !== receiverId || each.chainId !== chainId),
    ...(stream.receiverId ? [{ nodeId: stream.receiverId, chainId }] : []),
  ];
  return { ...stream, receiverId, formers, streaming: false };
}
