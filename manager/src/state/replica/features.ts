import {
  CLOCK_STEPS,
  type Feature,
  featuresOfCluster,
  featuresOfService,
  OLDEST_PEER_LEVEL,
} from "@creel/shared/features";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";

/** The features that a manager needs in order to apply these actions. */
export function featuresOfActions(actions: Action[]): Feature[] {
  return actions.some(({ kind }) => kind?.$case === "rewindTime") ? [CLOCK_STEPS] : [];
}

/** The minimum feature level that supports these actions and all their fields. An older manager stops rather than drop fields. */
export function featureLevelOf(actions: Action[]): number {
  const features = [...featuresOfActions(actions), ...actions.flatMap(featuresOfSpec)];
  return features.reduce((highest, { level }) => Math.max(highest, level), OLDEST_PEER_LEVEL);
}

function featuresOfSpec({ kind }: Action): Feature[] {
  if (kind?.$case === "putService") return featuresOfService(kind.value.service?.spec);
  return kind?.$case === "putCluster" ? featuresOfCluster(kind.value.cluster?.spec) : [];
}
