import type { StackPaths } from "@creel/shared/api/stacks";
import { clusterName } from "../../../compose/convert/names.ts";
import type { StackObjects } from "../../../compose/existing.ts";
import type { ClusterPaths } from "../../../compose/paths/known.ts";

/** Combines the managers' path information with the mounts and uploaded files of the deployed services. */
export function clusterPaths(
  stack: string,
  paths: StackPaths,
  services: StackObjects["services"],
): ClusterPaths {
  const containersOf = (key?: string) =>
    services
      .filter(({ Spec }) => key === undefined || Spec.Name === clusterName(stack, key))
      .map(({ Spec }) => Spec.TaskTemplate.ContainerSpec);
  const sent = containersOf().flatMap(({ SentFiles }) => SentFiles ?? []);
  return {
    isSentWritable: (shown) => sent.some(({ Source, ReadOnly }) => Source === shown && !ReadOnly),
    ...paths,
    mountsOf: (key) => containersOf(key).flatMap(({ Mounts }) => Mounts ?? []),
    partsOf: (shown) => sent.find(({ Source, Parts }) => Source === shown && Parts.length > 0)?.Parts,
  };
}
