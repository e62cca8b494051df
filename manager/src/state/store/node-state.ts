import type { Millis } from "@creel/shared";
import { Availability, type Node, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DATA_ROOT, placeOn } from "@creel/shared/places";

/** Whether the node's tasks have to run elsewhere: it is removed, down, drained, shutting down or cannot write. */
export function isUnavailable(node: Node | undefined): boolean {
  return isDown(node) || isDrained(node) || isShuttingDown(node) || hasFailedDisk(node);
}

/** Whether the node is removed or down. */
export function isDown(node: Node | undefined): boolean {
  return node === undefined || node.status?.state === NodeState.NODE_STATE_DOWN;
}

/** Whether the node is connected, and its task statuses are up to date. */
export function isReady(node: Node | undefined): boolean {
  return node?.status?.state === NodeState.NODE_STATE_READY;
}

/**
 * Whether the leader awaits the node's report: after an outage of the managers or the node, or after losing most nodes at once.
 */
export function isAwaited({ status }: Node): boolean {
  if (status?.state === NodeState.NODE_STATE_DISCONNECTED) return true;
  return status?.state === NodeState.NODE_STATE_UNKNOWN && status.since !== 0;
}

/** Whether the node was ready before an outage of the managers, and has not reported since. */
export function isUnreported(node: Node | undefined): boolean {
  const status = node?.status;
  return status?.state === NodeState.NODE_STATE_UNKNOWN && status.since !== 0 && !status.survivors;
}

export function isDrained(node: Node | undefined): boolean {
  return node?.spec?.availability === Availability.AVAILABILITY_DRAIN;
}

/** Whether the node has announced a shutdown. Stays true while it is down, until it reconnects. */
export function isShuttingDown(node: Node | undefined): boolean {
  return node?.status?.shuttingDown === true;
}

/** After an announced shutdown, a node has this long to come back before it is a problem. */
const REBOOT_MS = 5 * 60_000;

export function isRebooting(node: Node | undefined, now: Millis): boolean {
  return isShuttingDown(node) && now < (node?.status?.since ?? 0) + REBOOT_MS;
}

export function isPaused(node: Node | undefined): boolean {
  return node?.spec?.availability === Availability.AVAILABILITY_PAUSE;
}

/** Whether the node reports a failure of its data root. A full or slow disk does not count. */
export function hasFailedDisk(node: Node | undefined): boolean {
  return placeOn(node, DATA_ROOT) !== undefined;
}

/** Whether the node is ready and active. */
export function acceptsTasks(node: Node): boolean {
  return (
    isReady(node) &&
    !isShuttingDown(node) &&
    !hasFailedDisk(node) &&
    node.spec?.availability === Availability.AVAILABILITY_ACTIVE
  );
}

/** The status message of a node that has announced that it is leaving. */
export const LEFT = "node left the cluster";

/** Whether the node has left the cluster: it does not come back under its id. */
export function hasLeft(node: Node): boolean {
  return isDown(node) && node.status?.message === LEFT;
}

/** Whether the node can send Creel's probe requests to its tasks. */
export function canProbeTasks(node: Node | undefined): boolean {
  return Boolean(node?.description?.proxyKey);
}
