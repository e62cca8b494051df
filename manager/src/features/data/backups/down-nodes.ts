// A busy node can miss its heartbeats and count as down for a while. Restores and moves wait for it.
import type { Millis } from "@creel/shared";
import { type Operation, Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { replacesData } from "../../../state/locations/mod.ts";
import { isDown, type StoreView } from "../../../state/store/mod.ts";

/** The wait is short once the tasks are stopped. */
const WAIT_MS = { copying: 5 * 60_000, stopped: 60_000 };

/** When the operation stops waiting for a node that is down. Backups do not wait, since they are retried. */
export function giveUpAt(view: StoreView, operation: Operation, nodeId: string): Millis {
  const node = view.node(nodeId);
  if (!node || !replacesData(operation)) return 0;
  return (
    (node.status?.since ?? 0) + (operation.phase <= Phase.PHASE_RUNNING ? WAIT_MS.copying : WAIT_MS.stopped)
  );
}

/** The id of a down node that blocks this restore or move, if any. */
export function downNodeOf(view: StoreView, { kind, fromNodeId, toNodeId }: Operation): string | undefined {
  return [toNodeId, ...(kind === "move" ? [fromNodeId] : [])].find((id) => isDown(view.node(id)));
}
