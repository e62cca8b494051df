import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DOCKER_ORIGINS } from "@creel/shared/kinds/docker";
import { type StoreView, stackOf, type TaskRecord } from "../../../state/store/mod.ts";

/** The first task of a migrated replica gets the files of Docker's container, on that container's node. */
export function originalDockerNode(
  view: StoreView,
  { serviceId, slot, madeBy }: TaskRecord,
): string | undefined {
  const service = view.service(serviceId);
  const origin = view.of(DOCKER_ORIGINS).get(stackOf(service) ?? "");
  if (!origin || origin.returned || service?.previousSpec || madeBy?.kind !== CauseKind.CAUSE_MODE)
    return undefined;
  return origin.plan?.containers.find(
    ({ layer, nodeId }) => layer?.replica === `${service?.spec.name}.${slot || nodeId}`,
  )?.nodeId;
}
