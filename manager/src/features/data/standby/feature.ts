import { type Millis, minOf } from "@creel/shared";
import type { Risk } from "@creel/shared/api/status";
import { timeText } from "@creel/shared/cron";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { type DetectedProblem, serviceSubject } from "../../../diagnostics/causes/problem.ts";
import type { ManagerFeature } from "../../../feature.ts";
import { standbyOf } from "../../../state/locations/mod.ts";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";
import { StandbyController } from "./controller.ts";
import { currentCopy, isCopyable, type StandbyGroup, standbyGroups } from "./groups.ts";

/**
 * A copy is stale after two intervals plus this slack. A failed refresh is shown at once, but alerts only when the copy is
 * stale.
 */
const SLACK_MS = 60_000;
/** A first copy without an error may take this long. */
const FIRST_COPY_MS = 3_600_000;
const LONG_PAUSE_MS = 1_000;

const serviceOf = ({ instances }: StandbyGroup): Service | undefined =>
  instances.flatMap(({ services }) => services).find(({ spec }) => policyOf(spec).standby);

function staleCopies(view: StoreView, now: Millis): DetectedProblem[] {
  return standbyGroups(view).flatMap((group): DetectedProblem | [] => {
    const { instances, intervalMs } = group;
    const copy = currentCopy(view, group);
    const service = serviceOf(group);
    if (!copy || !service || !isCopyable(view, group)) return [];
    const time = minOf(instances.map((each) => standbyOf(view, each)?.time ?? 0));
    const staleAt = time > 0 ? time + 2 * intervalMs + SLACK_MS : copy.meta.createdAt + FIRST_COPY_MS;
    const failedAt = time > 0 ? time + intervalMs : copy.meta.createdAt;
    const since = copy.error ? failedAt : staleAt;
    if (now < since) return [];
    const names = instances.map(({ name }) => name).join(", ");
    return {
      ID: `standby/${instances[0].nodeId}/${instances[0].name}`,
      Kind: "standby-stale",
      Severity: "warning",
      Subject: serviceSubject(service),
      Summary:
        time > 0
          ? `the standby copy of ${names} is stale: it is from ${timeText(time).slice(0, 19)}Z`
          : `there is no standby copy of ${names}`,
      since,
      alertDelay: time > 0 ? staleAt - since : 2 * SLACK_MS,
      silencedWith: [stackOf(service) ?? service.spec.name],
      causes: () => [
        copy.error ||
          "the copy is still running: raise the interval in creel.standby if that keeps happening",
      ],
    };
  });
}

function longPauses(view: StoreView): Risk[] {
  return standbyGroups(view).flatMap((group): Risk | [] => {
    const [service, pausedFor] = [serviceOf(group), currentCopy(view, group)?.pausedFor ?? 0];
    if (!service || pausedFor <= LONG_PAUSE_MS) return [];
    return {
      Kind: "standby-pause",
      Subject: serviceSubject(service),
      Summary: `${service.spec.name} was paused for ${(pausedFor / 1000).toFixed(1)} s to refresh its standby copy`,
      Advice:
        "put its data and the node's data root on one XFS or btrfs file system, or for PostgreSQL stream the WAL with creel.backup.continuous instead",
    };
  });
}

/** Copies of volumes on a second node. */
export const standby = {
  controllers: (manager) => ({ "standby copies": new StandbyController(manager) }),
  problems: ({ view, now }) => staleCopies(view, now),
  risks: longPauses,
} satisfies ManagerFeature;
