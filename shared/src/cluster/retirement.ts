// The data that keeps a node from being retired. The leader enforces these rules, and the client applies them to its plan.
import type { KeptCopy } from "../api/cluster-volumes.ts";
import { isWithin } from "../data/data-files.ts";

/** A data directory in a stack's record. */
export interface RecordedDirectory {
  /** As written in the compose file. */
  path: string;
  nodePath: string;
  /** The nodes that have it. */
  nodeIds: string[];
}

/** A host directory that a service mounts. Unlike a volume, Creel does not move it. */
export interface NodeDirectory {
  service: string;
  path: string;
  /** The path as written in the compose file, if the stack's record of it pins the service to this node. */
  pinnedBy: string | undefined;
}

/** The data of services on a node. */
export interface NodeData {
  hostname: string;
  isReady: boolean;
  /** The volumes that a retirement moves. */
  volumes: string[];
  directories: NodeDirectory[];
  keptCopies: KeptCopy[];
}

/** The recorded path that pins a mount of `source` to the node: one that a task uses there, or that no other node has. */
export function pinningPath(
  recorded: RecordedDirectory[],
  source: string,
  { nodeId, runsThere }: { nodeId: string; runsThere: boolean },
): string | undefined {
  return recorded.find(
    ({ nodePath, nodeIds }) => isWithin(nodePath, source) && (runsThere || nodeIds.join() === nodeId),
  )?.path;
}

/** Describes how draining the node affects the service that uses this directory. */
export function describeDrainImpact({ service, path, pinnedBy }: NodeDirectory, node: string): string {
  return pinnedBy
    ? `${service} cannot run while ${node} is drained, as its data is in ${path} on ${node}: to move it, drain that node, copy the data to another one, and run creel up --reset-path ${pinnedBy}`
    : `${service} writes to ${path} on ${node}, and that data is not moved: on another node, it sees that node's files at this path`;
}

/**
 * Describes the data that a retirement would leave behind, if any. A kept copy has an expiry only if the live data has all its
 * writes, so any other may be the last copy of something.
 */
export function immovableData(data: NodeData, leaveKeptCopies = false): string | undefined {
  const { hostname, isReady, volumes, directories, keptCopies } = data;
  if (volumes.length > 0 && !isReady)
    return `it is not ready, and has the data of ${volumes.join(", ")}: start it, or restore the data elsewhere with creel backup restore`;
  const pinned = directories.find(({ pinnedBy }) => pinnedBy);
  if (pinned) return describeDrainImpact(pinned, hostname);
  const lasting = keptCopies.filter(({ Expires }) => !Expires);
  if (lasting.length === 0 || leaveKeptCopies) return undefined;
  const remedy = isReady
    ? "move a volume with creel volume move, restore a standby copy with creel backup restore --snapshot ID, remove the rest with creel volume kept --remove ID, or"
    : "start it, or";
  return `its kept copies may have data that exists nowhere else (${lasting.map(describeCopy).join(", ")}): ${remedy} pass --leave-kept-copies`;
}

export function describeCopy({ ID, Of, Name }: KeptCopy): string {
  return `${ID} of ${Of.join(" and ")}${Name ? ` in ${Name}` : ""}`;
}
