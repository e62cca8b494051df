// Plans the source of each volume and unpacks it into a scratch volume on a node.

import {
  Copy,
  type LogTail,
  type RepositorySnapshot,
  StandbyStep,
  type Unpack,
} from "@creel/shared/gen/cluster/v1/volumes.ts";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { nodeAddress } from "../../../cluster/grpc/addresses.ts";
import { keptCopiesOf } from "../../../state/locations/mod.ts";
import { WalStreamClient } from "../backups/continuous/nodes.ts";
import { readCatalog } from "../backups/plan/catalog.ts";
import { planVolume, sourceOf, type VolumePlan } from "../backups/plan/planner.ts";
import { type OperationContext, permanentError } from "./context.ts";

/** Plans a restore of the newest data for each snapshot's volume. */
export async function planNewest(
  work: OperationContext,
  nodeId: string,
  snapshots: RepositorySnapshot[],
): Promise<VolumePlan[]> {
  const { context, signal } = work;
  const list = () => work.step(nodeId, { $case: "listSnapshots", value: {} });
  const volumes = snapshots.map(({ volume }) => volume);
  const catalog = await readCatalog({ ...context, signal, list }, volumes, context.clock.now());
  return snapshots.map((snapshot) => planVolume(catalog, sourceOf(snapshot)));
}

/** Fills a scratch volume. The node fails unless the files match the snapshot, and the replay reaches its planned end. */
export async function unpack(
  work: OperationContext,
  nodeId: string,
  request: Omit<Unpack, "tails">,
): Promise<void> {
  const nodes = new WalStreamClient(work.context.peers, work.signal);
  const tails: LogTail[] = [];
  for (const receiver of request.replay?.tails ?? []) {
    const { offered, logReceived } = await nodes.offerTail(work.view, receiver, nodeId);
    const from = work.view.node(receiver.nodeId);
    // The receiver has uploaded its WAL in the meantime.
    if (!offered || !from) continue;
    const copy = Copy.fromPartial({
      volume: request.volume,
      fromNodeId: from.id,
      fromAddr: nodeAddress(from),
      offered,
    });
    tails.push({ piece: logReceived?.piece, copy });
  }
  await work.step(nodeId, { $case: "unpack", value: { ...request, tails } });
}

/** Fills the scratch volume of `target` from a standby copy or kept generation on the restore's node. */
export async function unpackStandby(
  work: OperationContext,
  { id, volume }: RepositorySnapshot,
  target: string,
): Promise<void> {
  const kept = keptCopiesOf(work.view, volume).find(({ standby }) => standby?.generation === id)?.standby;
  const copy = kept ?? work.view.list(STANDBY_COPIES).find(({ generation }) => generation === id);
  if (!copy) throw permanentError(`the standby copy of ${volume} has changed: restore it again`);
  await work.step(work.operation.toNodeId, {
    $case: "standby",
    value: StandbyStep.fromPartial({ action: "unpack", copy, volume, keptTarget: kept && target }),
  });
}
