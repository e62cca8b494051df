import {
  CLOCK_STEPS,
  type Feature,
  featuresOfCluster,
  featuresOfNetwork,
  featuresOfService,
  OUTLASTING,
  SCALING,
  SCHEDULES,
  SECOND_SUBNETS,
  STORED_KINDS,
} from "@creel/shared/features";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";

/** The features without which a manager does not know these actions. */
export function featuresOfActions(actions: Action[]): Feature[] {
  const has = (name: string) => actions.some(({ kind }) => kind?.$case === name);
  return [
    ...(has("writeObjects") ? [STORED_KINDS] : []),
    ...(has("setJobStatus") ? [SCHEDULES] : []),
    ...(has("scaleService") ? [SCALING] : []),
    ...(has("rewindTime") ? [CLOCK_STEPS] : []),
    ...(has("resumeTasks") ? [OUTLASTING] : []),
  ];
}

/** The level from which a manager knows these actions and all fields in them. */
export function featureLevelOf(actions: Action[]): number {
  const features = [...featuresOfActions(actions), ...actions.flatMap(featuresOfSpec)];
  return features.reduce((highest, { level }) => Math.max(highest, level), 0);
}

function featuresOfSpec({ kind }: Action): Feature[] {
  if (kind?.$case === "putService") return featuresOfService(kind.value.service?.spec);
  if (kind?.$case === "allocateNetwork") return kind.value.secondSubnet ? [SECOND_SUBNETS] : [];
  if (kind?.$case === "putNetwork") return featuresOfNetwork(kind.value.network?.spec);
  return kind?.$case === "putCluster" ? featuresOfCluster(kind.value.cluster?.spec) : [];
}
