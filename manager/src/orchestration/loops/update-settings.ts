import type { Service, UpdateConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { UpdatePlan } from "@creel/shared/gen/cluster/v1/probation.ts";
import { policyOf } from "@creel/shared/policy";
import { hasMembers } from "../../state/serving/members.ts";
import { isUpdating } from "../../state/store/mod.ts";

/** Update settings with defaults applied. */
export interface UpdateSettings {
  /** Slots updated at the same time; infinite: all. */
  parallelism: number;
  delay: number;
  monitor: number;
  failureAction: "pause" | "continue" | "rollback";
  maxFailureRatio: number;
  startFirst: boolean;
  /** Old tasks stay beside their replacements for now. */
  keepsOld: boolean;
  /** Old tasks have had no traffic for a while. */
  oldWasOutOfRotation: boolean;
  /** New tasks restart the containers of the old ones, which stop at once. */
  reusesContainers: boolean;
}

const DEFAULTS: UpdateConfig = {
  parallelism: 1,
  delay: 0,
  failureAction: "pause",
  monitor: 5_000,
  maxFailureRatio: 0,
  order: "stop-first",
};

/** The service's settings for updates, or for rollbacks while one is in progress. */
export function updateSettings(service: Service, plan?: UpdatePlan): UpdateSettings {
  const config = (isRollback(service) ? service.spec?.rollback : service.spec?.update) ?? DEFAULTS;
  const action = config.failureAction;
  const { copies, updates } = policyOf(service.spec);
  const startsFirst = isRollback(service) ? copies.rollsBackStartFirst : updates.order === "start-first";
  const reusesContainers = isUpdating(service) && service.updateStatus?.keptVersion !== undefined;
  return {
    // members are serialized by member-stops.ts instead
    parallelism:
      config.parallelism === 0 || hasMembers(service) ? Number.POSITIVE_INFINITY : config.parallelism,
    delay: config.delay,
    monitor: config.monitor || DEFAULTS.monitor,
    failureAction:
      action === "continue" || (action === "rollback" && !isRollback(service)) ? action : "pause",
    maxFailureRatio: config.maxFailureRatio,
    startFirst: !reusesContainers && (startsFirst || plan?.startFirst === true),
    reusesContainers,
    keepsOld: plan?.keepsOld === true,
    oldWasOutOfRotation: plan?.oldWasOutOfRotation === true,
  };
}

export function isRollback(service: Service): boolean {
  return service.updateStatus?.state.startsWith("rollback") ?? false;
}
