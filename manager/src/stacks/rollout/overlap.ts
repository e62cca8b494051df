import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Overlap } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { MAC_ADDRESS } from "@creel/shared/interface-options";
import { validRoutesOf } from "@creel/shared/route-labels";
import { joinedServices } from "@creel/shared/stack";
import { isTemplate } from "../../locations/mod.ts";
import { ORDER_LABEL } from "../../loops/handover.ts";
import type { StoreView } from "../../store/mod.ts";

/** Whether the tasks of a service's next spec may run beside those of its current one. */
export function overlapOf(
  view: StoreView,
  current: ServiceSpec,
  next: ServiceSpec,
  isInternal = false,
): Overlap {
  const others = view.services().flatMap(({ spec }) => (spec && spec.name !== next.name ? [spec] : []));
  const isJoined = others.some(({ task }) => joinedServices(task?.container).includes(next.name));
  if (!(isInternal || servesVisitors(next)) || isExclusive(current) || isExclusive(next) || isJoined)
    return Overlap.OVERLAP_NEVER;
  // old tasks would get connections on a port that they may not have
  const targets = (spec: ServiceSpec) =>
    (spec.endpoint?.ports ?? []).map((port) => `${port.targetPort}/${port.protocol}`);
  if (targets(next).some((target) => !targets(current).includes(target))) return Overlap.OVERLAP_NEVER;

  const contested = writtenBy(next).filter((source) => writtenBy(current).includes(source));
  if (contested.length === 0 || isInternal) return Overlap.OVERLAP_ALWAYS;
  // Another service's mount, such as a backup sidecar's, is no evidence that this program can run twice on its data.
  const canRunTwice =
    next.update?.order === "start-first" || (hasReplicasTogether(current) && !contested.some(isTemplate));
  return canRunTwice ? Overlap.OVERLAP_IF_HTTP : Overlap.OVERLAP_NEVER;
}

/** Whether only other services call it, and it may run twice. A queue worker has no dependents, and would take jobs on standby. */
export function isInternalServer(spec: ServiceSpec, { services }: StackContent): boolean {
  const hasDependents = services.some(({ dependsOn }) =>
    dependsOn.some(({ service }) => service === spec.name),
  );
  return hasDependents && spec.update?.order === "start-first" && !servesVisitors(spec);
}

function servesVisitors(spec: ServiceSpec): boolean {
  return (
    (spec.endpoint?.ports.length ?? 0) > 0 || validRoutesOf(spec).some(({ redirect }) => redirect === "")
  );
}

/** Whether a task has something that a second one cannot have, or the user says so. */
function isExclusive({ task, update, labels, endpoint }: ServiceSpec): boolean {
  const { generic = {}, named = [] } = task?.reservations ?? {};
  return Boolean(
    update?.order === "stop-first" ||
      labels[ORDER_LABEL] === "stop-first" ||
      task?.members ||
      task?.hostNetwork ||
      endpoint?.ports.some(({ publishMode }) => publishMode === "host") ||
      task?.networks.some(({ driverOptions }) => driverOptions[MAC_ADDRESS]) ||
      task?.container?.devices.length ||
      Object.keys(generic).length + named.length ||
      joinedServices(task?.container).length,
  );
}

/** The volumes and the paths of nodes that its tasks can write to. */
function writtenBy({ task }: ServiceSpec): string[] {
  return (task?.container?.mounts ?? []).flatMap(({ source, readOnly }) =>
    source === "" || readOnly ? [] : [source],
  );
}

function hasReplicasTogether({ mode, task }: ServiceSpec): boolean {
  return mode?.$case === "replicated" && mode.value.replicas > 1 && task?.placement?.maxReplicas !== 1;
}
