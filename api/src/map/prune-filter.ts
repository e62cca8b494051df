import { CreelError } from "@creel/shared";
import { durationInMillis } from "@creel/shared/duration";
import { type Filters, hasLabel, labelsMatch } from "@creel/shared/filters";
import { parseTimestamp } from "../http/time.ts";

/** The filters of the routes that remove unused objects. */
export const PRUNE_FILTERS = ["until", "label", "label!"] as const;

/** Parses a time, or a duration before now ("24h", "1h30m"), to nanoseconds. */
function parseUntil(value: string, now: number): bigint {
  const millis = value === "0" ? undefined : durationInMillis(value);
  if (millis === undefined) return BigInt(parseTimestamp("until", value));
  return BigInt(Math.round(now - millis)) * 1_000_000n;
}

/** The earliest of the times of a filter, in seconds since the epoch; undefined if it has none. */
export function untilSeconds(filters: Filters, key: string, now: number): number | undefined {
  const seconds = filters.get(key)?.map((value) => {
    try {
      return Number(parseUntil(value, now) / 1_000_000_000n);
    } catch (cause) {
      throw new CreelError("invalid_filter", { filter: `${key}=${value}` }, { cause });
    }
  });
  return seconds?.reduce((a, b) => Math.min(a, b));
}

/** The times of the filter `until`, in nanoseconds since the epoch. */
export function untilNanos(filters: Filters, now: number): bigint[] {
  return (filters.get("until") ?? []).map((value) => parseUntil(value, now));
}

/** Returns a predicate for the objects that may be pruned; throws for an invalid time. */
export function prunePredicate(
  filters: Filters,
  now: number,
): (labels: Record<string, string>, createdNanos: string) => boolean {
  const times = untilNanos(filters, now);
  return (labels, createdNanos) =>
    times.every((time) => BigInt(createdNanos || "0") <= time) &&
    labelsMatch(filters, "label", labels) &&
    !(filters.get("label!") ?? []).some((label) => hasLabel(labels, label));
}
