import type { ManagerContext, ManagerFeature } from "./feature.ts";
import { alerts } from "./features/alerts/feature.ts";
import { backups } from "./features/backups/feature.ts";
import { checklist } from "./features/checklist/feature.ts";
import { clones } from "./features/clones/feature.ts";
import { connectivity } from "./features/connectivity/feature.ts";
import { dashboard } from "./features/dashboard/feature.ts";
import { dns } from "./features/dns/feature.ts";
import { docker } from "./features/docker/feature.ts";
import { drains } from "./features/drains/feature.ts";
import { environments } from "./features/environments/feature.ts";
import { failover } from "./features/failover/feature.ts";
import { jobs } from "./features/jobs/feature.ts";
import { keptCopies } from "./features/kept-copies/feature.ts";
import { members } from "./features/members/feature.ts";
import { migrations } from "./features/migrations/feature.ts";
import { plugins } from "./features/plugins/feature.ts";
import { policy } from "./features/policy/feature.ts";
import { previews } from "./features/previews/feature.ts";
import { procedures } from "./features/procedures/feature.ts";
import { removals } from "./features/removals/feature.ts";
import { scaling } from "./features/scaling/feature.ts";
import { sites } from "./features/sites/feature.ts";
import { sleep } from "./features/sleep/feature.ts";
import { stacks } from "./features/stacks/feature.ts";
import { standby } from "./features/standby/feature.ts";
import { users } from "./features/users/feature.ts";
import { volumeOperations } from "./features/volume-operations/feature.ts";
import { volumes } from "./features/volumes/feature.ts";
import { whatIf } from "./features/what-if/feature.ts";
import type { ManagerDependencies } from "./startup/dependencies.ts";

export { RoutingTable } from "./features/sites/table.ts";

/** The order of this table determines the order of the features' loops, problems and warnings. */
const BY_NAME = {
  connectivity,
  clones,
  stacks,
  previews,
  environments,
  procedures,
  removals,
  drains,
  policy,
  jobs,
  users,
  migrations,
  sites,
  dns,
  dashboard,
  scaling,
  sleep,
  members,
  volumes,
  volumeOperations,
  backups,
  standby,
  keptCopies,
  failover,
  whatIf,
  docker,
  alerts,
  plugins,
  checklist,
};

export const FEATURES: readonly ManagerFeature<ManagerDependencies>[] = Object.values(BY_NAME);

/** Each feature's interface to the REST API, by feature name. Private members are omitted so that the API can wrap it. */
export type FeatureApis = {
  [K in keyof typeof BY_NAME]: (typeof BY_NAME)[K] extends { serve(context: never): infer T }
    ? Pick<T, keyof T>
    : undefined;
};

/** Starts the features on a manager. */
export function serveFeatures(context: ManagerContext & ManagerDependencies): FeatureApis {
  const all = Object.entries<ManagerFeature<ManagerDependencies>>(BY_NAME);
  return Object.fromEntries(
    all.map(([name, feature]) => [name, feature.serve?.({ ...context, explainers: FEATURES })]),
  ) as FeatureApis;
}
