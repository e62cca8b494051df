import { alerts } from "./alerts/feature.ts";
import { backups } from "./backups/feature.ts";
import { dns } from "./dns/feature.ts";
import { docker } from "./docker/feature.ts";
import { drains } from "./drains/feature.ts";
import { environments } from "./environments/feature.ts";
import { failover } from "./failover/feature.ts";
import type { ManagerFeature, ManagerParts } from "./feature.ts";
import { jobs } from "./jobs/feature.ts";
import { members } from "./members/feature.ts";
import { paths } from "./paths/feature.ts";
import { plugins } from "./plugins/feature.ts";
import { policy } from "./policy/feature.ts";
import { previews } from "./previews/feature.ts";
import { procedures } from "./procedures/feature.ts";
import { removals } from "./removals/feature.ts";
import { scaling } from "./scaling/feature.ts";
import { sites } from "./sites/feature.ts";
import { sleep } from "./sleep/feature.ts";
import { stacks } from "./stacks/feature.ts";
import { standby } from "./standby/feature.ts";
import type { ManagerDependencies } from "./startup/dependencies.ts";
import { users } from "./users/feature.ts";
import { volumes } from "./volumes/feature.ts";
import { whatIf } from "./what-if/feature.ts";

export { RoutingTable } from "./sites/table.ts";

/** Their loops, problems and warnings come in this order. */
const BY_NAME = {
  paths,
  stacks,
  previews,
  environments,
  procedures,
  removals,
  drains,
  policy,
  jobs,
  users,
  sites,
  dns,
  scaling,
  sleep,
  members,
  volumes,
  backups,
  standby,
  failover,
  whatIf,
  docker,
  alerts,
  plugins,
};

/** All features. */
export const FEATURES: readonly ManagerFeature<ManagerDependencies>[] = Object.values(BY_NAME);

/** What the features offer the REST API, by their names; without private members, so that the API can wrap them. */
export type Served = {
  [K in keyof typeof BY_NAME]: (typeof BY_NAME)[K] extends { serve(parts: never): infer T }
    ? Pick<T, keyof T>
    : undefined;
};

/** Starts the features on a manager. */
export function serveFeatures(parts: ManagerParts & ManagerDependencies): Served {
  const all = Object.entries<ManagerFeature<ManagerDependencies>>(BY_NAME);
  return Object.fromEntries(
    all.map(([name, feature]) => [name, feature.serve?.({ ...parts, explainers: FEATURES })]),
  ) as Served;
}
