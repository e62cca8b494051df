import { newId, type Random } from "@creel/shared";
import { NetworkSpec, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { newNetwork } from "../../control/networks.ts";
import type { Replica } from "../../state/replica/replica.ts";
import { newNode } from "../ca/service.ts";
import type { NewCluster } from "./new-cluster.ts";

const INGRESS = "ingress";

/** Writes the first objects of a new cluster (cluster, first node, ingress network) unless the store has them. */
export async function bootstrap(
  { cluster, availability }: NewCluster,
  firstManager: { nodeId: string; raftId: number; addr: string },
  replica: Replica,
  random: Random,
): Promise<void> {
  if (replica.view().cluster().id !== "") return;
  const { nodeId, ...manager } = firstManager;
  const node = { ...newNode(nodeId, NodeRole.NODE_ROLE_MANAGER, availability), manager };
  const network = newNetwork(
    newId(random),
    NetworkSpec.fromPartial({ name: INGRESS, driver: "overlay", ingress: true }),
  );
  await replica.commit([
    { kind: { $case: "putCluster", value: { cluster, ifVersion: 0 } } },
    { kind: { $case: "putNode", value: { node, ifVersion: 0 } } },
    { kind: { $case: "putNetwork", value: { network } } },
  ]);
}
