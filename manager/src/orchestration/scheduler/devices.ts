import { ALL_DEVICES, ANY_GPU, matchKind } from "@creel/shared/devices";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ResourceAmount } from "./requirements.ts";

/**
 * Resolves a device reservation for one node: "any GPU" becomes the node's GPU kind, `all` becomes all of its devices, and
 * aliases become canonical names. Returns the amount unchanged if the node has no such devices.
 */
export function amountOn({ description }: Node, amount: ResourceAmount): ResourceAmount {
  const { named = {}, devices } = description?.resources ?? {};
  const resource = devices && matchKind(amount.resource, Object.keys(named));
  if (!resource) return amount;
  const all = named[resource]!.names;
  if (amount.names?.includes(ALL_DEVICES)) return { ...amount, resource, count: all.length, names: all };
  const names = amount.names?.map((name) => devices.counted[`${resource}=${name}`] ?? name);
  return { ...amount, resource, names };
}

/** `2 of nvidia.com/gpu`, `all GPUs`, `nvidia.com/gpu=1` */
export function devicesText({ resource, count, names = [] }: ResourceAmount): string {
  if (names.includes(ALL_DEVICES))
    return resource === ANY_GPU ? "all GPUs of a node" : `all of a node's ${resource}`;
  if (resource === ANY_GPU)
    return names.length > 0 ? `the GPU ${names.join(", ")}` : `${count} ${count === 1 ? "GPU" : "GPUs"}`;
  return names.length === count ? `${resource}=${names.join(",")}` : `${count} of ${resource}`;
}
