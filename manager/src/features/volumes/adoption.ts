import { nodesWithout, PLACES } from "@creel/shared/features";
import { isFolder } from "@creel/shared/volume-mounts";
import type { ManagerContext } from "../../feature.ts";
import { servicesWriting } from "../../state/locations/places.ts";
import { isReady } from "../../state/store/mod.ts";
import { runVolumeStep } from "../backups/steps.ts";

const TIMEOUT_MS = 60_000;

/** Accepts a volume or host directory as it is on a node: first in the managers' records, then in the node's. */
export async function adopt(
  { replica, peers, control }: ManagerContext,
  name: string,
  nodeId: string,
): Promise<void> {
  await control({ kind: { $case: "adoptVolume", value: { name, nodeId } } });
  const view = replica.view();
  const node = view.node(nodeId);
  if (!node || !isReady(node) || nodesWithout(PLACES, [node]).length > 0) return;
  const serviceIds = isFolder(name) ? servicesWriting(view, name).map(({ id }) => id) : [];
  const step = { $case: "acceptPlace", value: { name, serviceIds } } as const;
  await runVolumeStep(peers, node, step, { timeoutMs: TIMEOUT_MS });
}
