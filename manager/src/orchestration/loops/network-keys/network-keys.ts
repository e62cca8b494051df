import type { NetworkKey } from "@creel/shared/gen/cluster/v1/objects.ts";
import { canEncrypt, isEncryptionRequested } from "@creel/shared/network-encryption";
import { isReady, type StoreView } from "../../../state/store/mod.ts";
import { putCluster } from "../actions.ts";
import type { Loop, LoopContext } from "../loop.ts";

const ROTATION_INTERVAL_MS = 12 * 60 * 60 * 1000;

/**
 * Creates the key of encrypted networks, and rotates it. A node that is not ready cannot receive a new key, so its old one is
 * kept until it is ready or removed.
 */
export const networkKeys: Loop = (view, changed, context) => {
  const cluster = view.cluster();
  const current = cluster.networkKeys.at(-1);
  const hasChanged = changed.full || changed.cluster || changed.nodes.size + changed.networks.size > 0;
  const isDue = current ? current.rotateAt <= context.now : hasChanged && needsKey(view);
  const keys = isDue ? rotated(cluster.networkKeys, view, context) : cluster.networkKeys;
  const kept = isDue || hasChanged ? stillUsed(keys, view) : keys;
  if (!isDue && laggingNodes(kept).length === laggingNodes(keys).length)
    return { actions: [], wakeAt: current?.rotateAt };
  return { actions: [putCluster({ ...cluster, networkKeys: kept })] };
};

/** True only once a network can be encrypted: managers of a release without encryption would not store the key. */
function needsKey(view: StoreView): boolean {
  const requested = view.networks().filter(isEncryptionRequested);
  return requested.some(({ encrypted }) => encrypted || view.nodes().every(canEncrypt));
}

function laggingNodes(keys: NetworkKey[]): string[] {
  return keys.flatMap(({ nodeIds }) => nodeIds);
}

function rotated(keys: NetworkKey[], view: StoreView, { now, newSecret }: LoopContext): NetworkKey[] {
  const lagging = new Set(laggingNodes(keys));
  const nodeIds = view
    .nodes()
    .map(({ id }) => id)
    .filter((id) => !lagging.has(id));
  return [
    ...keys.map((key) => (key === keys.at(-1) ? { ...key, nodeIds } : key)),
    { secret: newSecret(), rotateAt: now + ROTATION_INTERVAL_MS, nodeIds: [] },
  ];
}

function stillUsed(keys: NetworkKey[], view: StoreView): NetworkKey[] {
  const isOffline = (id: string): boolean => {
    const node = view.node(id);
    return node !== undefined && !isReady(node);
  };
  return keys
    .map((key) => ({ ...key, nodeIds: key.nodeIds.filter(isOffline) }))
    .filter(({ nodeIds }, index) => nodeIds.length > 0 || index === keys.length - 1);
}
