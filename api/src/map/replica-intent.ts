import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { UpdateService } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";

/**
 * Infers the client's intent for the replica count in an update of the service's `version`, which matters
 * with autoscaling. Docker's API uses the same request for `service scale`, `service update` and `stack
 * deploy`. The first two send back the spec that they have read, which names its runtime; a spec generated
 * from a file does not.
 */
export function replicaIntent(
  body: ServiceBody,
  { spec, scaling }: Service,
  version: number,
): UpdateService["replicas"] {
  const asked = body.Mode?.Replicated?.Replicas;
  if (spec.mode?.$case !== "replicated") return undefined;
  if (!body.TaskTemplate?.Runtime || typeof asked !== "number") return "declared";
  const read =
    scaling?.changes.find(({ fromVersion }) => fromVersion >= version)?.from ?? spec.mode.value.replicas;
  return asked === read ? "kept" : "set";
}
