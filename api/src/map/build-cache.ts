import { invalid } from "@creel/shared";
import type { BuildCacheEntry } from "@creel/shared/api/images";
import type { BuildCacheRecord, PruneBuildsRequest } from "@creel/shared/gen/engine/v1/build.ts";
import type { CacheLimits } from "../backend/build-cache-limit.ts";
import { parseFilters } from "../http/filters.ts";
import { firstText, flag, integer, type Query } from "../http/query.ts";
import { fromNanos } from "../http/time.ts";
import { CACHE_FILTERS, toCacheFilter } from "./engine-filters.ts";

/** An entry of `BuildCache` in `GET /system/df`. */
export function toBuildCacheEntry(record: BuildCacheRecord): BuildCacheEntry {
  return {
    ID: record.id,
    ...(record.parents.length > 0 && { Parents: record.parents }),
    Type: record.kind,
    Description: record.description,
    InUse: record.inUse,
    Shared: record.shared,
    Size: record.size,
    CreatedAt: fromNanos(record.createdNanos),
    LastUsedAt: ["", "0"].includes(record.lastUsedNanos) ? null : fromNanos(record.lastUsedNanos),
    UsageCount: record.uses,
  };
}

/**
 * The query of `POST /build/prune`. Undefined if it selects nothing: the build cache has no labels, so that
 * `docker system prune --filter label=…` keeps it.
 */
export function toPruneRequest(query: Query, now: number): Omit<PruneBuildsRequest, "keepBytes"> | undefined {
  const parsed = parseFilters(firstText(query, "filters"), [...CACHE_FILTERS, "label", "label!"]);
  if (parsed.has("label")) return undefined;
  if (parsed.has("until") && parsed.has("unused-for"))
    throw invalid('conflicting filters: "until" and "unused-for"');
  parsed.delete("label!");
  for (const [key, values] of parsed)
    if (values.length > 1) throw invalid(`the filter "${key}" expects only one value`);
  return {
    filter: toCacheFilter(parsed, now),
    all: flag(query, "all"),
  };
}

/** The sizes in the query of `POST /build/prune`. */
export function toCacheLimits(query: Query): CacheLimits {
  const size = (name: string) => integer(query, name, 0);
  return {
    reservedSpace: Math.max(size("keep-storage"), size("reserved-space")),
    maxUsedSpace: size("max-used-space"),
    minFreeSpace: size("min-free-space"),
  };
}
