import { type Filters, hasLabel, labelsMatch } from "@creel/shared/filters";
import { parseTimestamp } from "../http/time.ts";

/** The filters of the routes that remove unused objects. */
export const PRUNE_FILTERS = ["until", "label", "label!"] as const;

const UNITS: Record<string, number> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000 };

/** Parses a time, or a Go duration before now ("24h", "1h30m"), to nanoseconds. */
function parseUntil(value: string, now: number): bigint {
  if (!/^(\d+(?:\.\d+)?(?:ms|s|m|h))+$/.test(value)) return BigInt(parseTimestamp("until", value));
  let millis = 0;
  for (const [, count, unit] of value.matchAll(/(?<!\d)(\d+(?:\.\d+)?)(ms|s|m|h)/g))
    millis += Number(count) * UNITS[unit!]!;
  return BigInt(Math.round(now - millis)) * 1_000_000n;
}

/** Returns a test of which objects may be removed; throws for an invalid time. */
export function pruneTest(
  filters: Filters,
  now: number,
): (labels: Record<string, string>, createdNanos: string) => boolean {
  const times = (filters.get("until") ?? []).map((value) => parseUntil(value, now));
  return (labels, createdNanos) =>
    times.every((time) => BigInt(createdNanos || "0") <= time) &&
    labelsMatch(filters, "label", labels) &&
    !(filters.get("label!") ?? []).some((label) => hasLabel(labels, label));
}
