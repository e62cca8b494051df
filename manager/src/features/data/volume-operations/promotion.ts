// Standby promotion: the final sync, after the tasks have stopped and before the switchover.

import { isNonEmpty, messageOf } from "@creel/shared";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { OperationVolume } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { involvesVolume, isCopyOf } from "../../../state/locations/mod.ts";
import { isDown } from "../../../state/store/mod.ts";
import { nodeName } from "../../../state/task-texts.ts";
import { allInstances } from "../../volume-inventory/instances.ts";
import type { VolumeInstance } from "../../volume-inventory/volume-instance.ts";
import { planOfCopy } from "../backups/plan/standby.ts";
import { blankCopy, prepareStandby, transferGeneration, updateStandbyCopy } from "../standby/steps.ts";
import { type OperationContext, permanentError } from "./context.ts";
import { fillScratchVolumes } from "./move-and-restore.ts";

/** Fills the scratch volumes from a final copy. If that fails and is optional, falls back to the planned source. */
export async function promote(work: OperationContext): Promise<void> {
  const { operation } = work;
  const instances = allInstances(work.view).filter(
    ({ name, nodeId }) => nodeId === operation.fromNodeId && involvesVolume(operation, name),
  );
  let volumes = operation.volumes;
  try {
    const copy = await work.retry(() => makeLastCopy(work, instances));
    volumes = instances.map((instance) => OperationVolume.fromPartial(planOfCopy(copy, instance)));
  } catch (error) {
    const shortfall = `the last copy failed: ${messageOf(error)}`;
    if (operation.lastCopy === "required") throw permanentError(shortfall);
    volumes = volumes.map((each) => ({ ...each, points: each.points && { ...each.points, shortfall } }));
  }
  await work.update((latest) => ({
    ...latest,
    volumes,
    snapshot: volumes[0]?.snapshot,
    replay: volumes[0]?.replay,
  }));
  await fillScratchVolumes(work);
}

/** Refreshes the standby copy, or creates it for a database that has only streamed WAL so far. */
async function makeLastCopy(work: OperationContext, instances: VolumeInstance[]): Promise<StandbyCopy> {
  const { fromNodeId, toNodeId, volumes } = work.operation;
  const from = nodeName(work.view, fromNodeId);
  if (isDown(work.view.node(fromNodeId))) throw permanentError(`${from} is down`);
  if (!isNonEmpty(instances) || instances.length < volumes.length)
    throw permanentError(`${from} lacks a volume`);
  const context = { ...work.context, signal: work.signal };
  const existing = work.view
    .list(STANDBY_COPIES)
    .find((copy) => copy.nodeId === toNodeId && instances.every((each) => isCopyOf(copy, each)));
  // Bumping the record's version cancels any refresh in progress.
  const claimed = await updateStandbyCopy(context, existing ?? blankCopy(context, instances), {
    nodeId: toNodeId,
  });
  const { copy } = await prepareStandby(context, claimed);
  const transfer = await transferGeneration(context, copy, instances, { last: true });
  if (!transfer) return await makeLastCopy(work, instances);
  return await updateStandbyCopy(context, copy, transfer.change, transfer.writes);
}
