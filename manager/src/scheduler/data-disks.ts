import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { placeOn } from "@creel/shared/places";
import { policyOf } from "@creel/shared/policy";
import { hostPathOf } from "@creel/shared/volume-mounts";
import { hasLeft, isDrained, type StoreView, type TaskRecord } from "../store/mod.ts";
import { fitsSpec } from "./filters.ts";
import type { DataNodes } from "./requirements.ts";

/**
 * A single replica stays with the data disk that it last wrote to, since the same path on another node is an empty mount point. An
 * operator who drains that node or excludes it by a constraint still moves the task, as in Swarm.
 */
export function nodeOfDataDisk(
  view: StoreView,
  { id, spec }: Service,
  task: TaskRecord,
): DataNodes | undefined {
  const { isCache, written } = policyOf(spec).data;
  const paths = written.flatMap((mount) => hostPathOf(mount) ?? []);
  if (paths.length === 0 || isCache || spec.mode?.$case !== "replicated" || spec.mode.value.replicas !== 1)
    return undefined;
  const [last] = view
    .nodes()
    .flatMap((node) => paths.map((path) => ({ node, path, at: placeOn(node, path)?.writers[id] ?? 0 })))
    .sort((a, b) => b.at - a.at);
  if (!last?.at || hasLeft(last.node) || isDrained(last.node) || !fitsSpec(task.spec, last.node))
    return undefined;
  return {
    ids: new Set([last.node.id]),
    text: `its data is in ${last.path} on ${hostnameOf(last.node)}: to use that directory on another node, run creel volume adopt ${last.path} NODE`,
  };
}
