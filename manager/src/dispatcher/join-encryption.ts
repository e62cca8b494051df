import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Hello } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { canEncrypt } from "@creel/shared/network-encryption";
import { isPublic } from "@creel/shared/public-address";
import { putCluster } from "../orchestration/loops/actions.ts";
import { hasLeft, type StoreView } from "../state/store/mod.ts";

/**
 * Turns encryption on when the second node connects for the first time from a public address, unless the user has configured it.
 * A larger cluster only gets a problem in its status: its firewall may block the tunnel, and encryption cannot be undone.
 */
export function encryptionAtJoin(view: StoreView, nodeId: string, hello: Hello): Action | undefined {
  const cluster = view.cluster();
  const isNew = view.node(nodeId)?.dataPathAddr === "";
  if (!isNew || !isPublic(hello.dataPathAddr) || cluster.spec.encryptTraffic !== undefined) return undefined;
  const others = view.nodes().filter((node) => node.dataPathAddr !== "" && !hasLeft(node));
  if (others.length !== 1 || ![...others, hello].every(canEncrypt)) return undefined;
  return putCluster({ ...cluster, spec: { ...cluster.spec, encryptTraffic: true } });
}
