import { createHmac } from "node:crypto";
import type { NetworkKey } from "@creel/shared/gen/cluster/v1/objects.ts";

/** The preshared WireGuard key of two nodes, from the oldest network key that one of them uses; empty without one. */
export function presharedKey(keys: NetworkKey[], pair: [string, string]): Buffer {
  const key = keys.find(({ nodeIds }) => pair.some((id) => nodeIds.includes(id))) ?? keys.at(-1);
  return key ? createHmac("sha256", key.secret).update(pair.toSorted().join()).digest() : Buffer.alloc(0);
}
