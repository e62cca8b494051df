import { durationInMillis } from "@creel/shared/duration";
import type { Service } from "./model.ts";

/** The keys that say when a service's image is pulled. */
export type PullKeys = Pick<Service, "pull_policy" | "pull_refresh_after">;

/** The milliseconds after which a service's image is pulled again; undefined if its policy has no period. */
export function refreshPeriodOf({ pull_policy = "", pull_refresh_after = "" }: PullKeys): number | undefined {
  const periods = new Map([
    ["refresh", pull_refresh_after],
    ["daily", "1d"],
    ["weekly", "1w"],
  ]);
  const period = periods.get(pull_policy) ?? /^every_(.*)$/.exec(pull_policy)?.[1];
  return period === undefined ? undefined : (durationInMillis(period.trim()) ?? 0);
}
