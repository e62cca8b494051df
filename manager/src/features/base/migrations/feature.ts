import type { ManagerFeature } from "../../../feature.ts";
import type { Loop } from "../../../orchestration/loops/loop.ts";
import { grantInheritedVolumes, recordOwnersSince } from "./deployers.ts";

/** Oldest first. `until`: the last release whose data needs it. Each stores that it has run. */
const MIGRATIONS: { until: string; name: string; run: Loop }[] = [
  { until: "0.3.0", name: "migrate-owners", run: recordOwnersSince },
  { until: "0.3.0", name: "migrate-grants", run: grantInheritedVolumes },
];

/** The migrations that need more than one record, so that the leader runs them. The others are in shared/src/migrations. */
export const migrations = {
  loops: ({ isDryRun }) => (isDryRun ? [] : MIGRATIONS.map(({ name, run }) => ({ name, run }))),
} satisfies ManagerFeature;
