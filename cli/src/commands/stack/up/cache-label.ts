import { policyOf } from "@creel/shared/policy";
import { clusterName } from "../../../compose/convert/names.ts";
import type { StackObjects } from "../../../compose/existing.ts";
import type { Model } from "../../../compose/model.ts";

const declaresCache = (labels: Record<string, string> | null | undefined): boolean =>
  policyOf({ labels: labels ?? {} }).data.isCache;

/**
 * Copies `creel.volumes` from `labels` to `deploy.labels`, where the managers read it. A service that already runs with the label
 * ignored is left alone, and gets a warning: its backups would end, and its tasks could move away from their data.
 */
export function promoteCacheLabels(
  stack: string,
  { services }: Model,
  deployed: StackObjects["services"],
): void {
  for (const [key, service] of Object.entries(services)) {
    const spec = deployed.find(({ Spec }) => Spec.Name === clusterName(stack, key))?.Spec;
    const isIgnored = declaresCache(spec?.TaskTemplate.ContainerSpec.Labels) && !declaresCache(spec?.Labels);
    if (declaresCache(service.labels) && !isIgnored)
      service.deploy = {
        ...service.deploy,
        labels: { "creel.volumes": "anywhere", ...service.deploy?.labels },
      };
  }
}
