import type { Millis } from "@creel/shared";
import type { TaskAssignment } from "@creel/shared/gen/cluster/v1/actions.ts";
import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import { sleepOf } from "../../state/feature-state/mod.ts";
import type { StoreView, TaskRecord } from "../../state/store/mod.ts";
import { findRejectingFilter } from "./filters.ts";
import type { Requirements } from "./requirements.ts";
import type { Usage } from "./usage.ts";

/** A node is too busy if it has this many more tasks than another suitable node, as when many services wake together. */
const MAX_SURPLUS = 10;

/** Assigns a waking service's first task to its previous node, which has the image. Undefined if that node is unsuitable. */
export function assignWoken(
  { view, usage, now }: { view: StoreView; usage: Usage; now: Millis },
  requirements: Requirements,
  { id, serviceId, madeBy }: TaskRecord,
): TaskAssignment | undefined {
  const info = usage.node(sleepOf(view, serviceId)?.nodeId ?? "");
  if (!info || madeBy?.kind !== CauseKind.CAUSE_MODE || findRejectingFilter(requirements, info))
    return undefined;
  if (info.tasksOf(serviceId) > 0 || info.failurePenalty(requirements, now) > 0) return undefined;
  const isBusy = usage
    .nodes()
    .some((other) => other.tasks + MAX_SURPLUS < info.tasks && !findRejectingFilter(requirements, other));
  return isBusy ? undefined : usage.reserve(info, requirements, id);
}
