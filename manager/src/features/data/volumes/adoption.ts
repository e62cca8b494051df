import { write } from "@creel/shared/kind";
import { REWINDS } from "@creel/shared/kinds/backups";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { isFolder } from "@creel/shared/volume-mounts";
import type { ManagerContext } from "../../../feature.ts";
import { asksForChoice, keptCopiesOf } from "../../../state/locations/mod.ts";
import { servicesWriting } from "../../../state/locations/places.ts";
import { isReady } from "../../../state/store/mod.ts";
import { runVolumeStep } from "../../volume-inventory/steps.ts";
import { rewindId } from "../backups/lineage/rewinds.ts";
import { instancesOfUnknownOrigin } from "../backups/lineage/unknown-origin.ts";

const TIMEOUT_MS = 60_000;

/** Accepts a volume or host directory as it is on a node: in the managers' records and the node's. That settles a rewind, unknown origin, shrink or later volume. */
export async function adopt(
  { replica, peers, control }: ManagerContext,
  name: string,
  nodeId: string,
): Promise<void> {
  await control({ kind: { $case: "adoptVolume", value: { name, nodeId } } });
  const view = replica.view();
  const node = view.node(nodeId);
  if (!node || !isReady(node)) return;
  const serviceIds = isFolder(name) ? servicesWriting(view, name).map(({ id }) => id) : [];
  const step = { $case: "acceptPlace", value: { name, serviceIds } } as const;
  await runVolumeStep(peers, node, step, { timeoutMs: TIMEOUT_MS });
  const latest = await replica.linearizableView();
  const rewind = latest.of(REWINDS).get(rewindId({ nodeId, name }));
  const kept = keptCopiesOf(latest, name).filter(asksForChoice);
  const writes = [
    ...(rewind ? [REWINDS.remove(rewind.id)] : []),
    ...instancesOfUnknownOrigin(latest)
      .filter(({ instance }) => instance.name === name && instance.nodeId === nodeId)
      .map((each) => REWINDS.remove(each.rewind.id)),
    ...kept.map((copy) => KEPT_COPIES.put({ ...copy, isAccepted: true })),
  ];
  if (writes.length > 0) await control(write(writes));
}
