import { CreelError } from "@creel/shared";
import type { Filters } from "@creel/shared/filters";
import type {
  BuildCacheFilter,
  BuildCacheRecord,
  PruneBuildsRequest,
} from "@creel/shared/gen/engine/v1/build.ts";

import type { PruneRequest, UsageRecord } from "@creel/shared/gen/moby/buildkit/v1/control.ts";

import { toCacheFilter } from "../map/engine-filters.ts";

const NANOS_PER_SECOND = 1_000_000_000n;

/** Converts a record of the build cache for `docker buildx du`. */
export function toUsageRecord(record: BuildCacheRecord): UsageRecord {
  return {
    id: record.id,
    mutable: record.kind === "exec.cachemount",
    inUse: record.inUse,
    size: record.size,
    createdAt: toDate(record.createdNanos),
    lastUsedAt: toDate(record.lastUsedNanos),
    usageCount: record.uses,
    description: record.description,
    recordType: record.kind,
    shared: record.shared,
    parents: record.parents,
  };
}

/**
 * Converts `docker buildx prune` to one request per filter, since a record needs to match only one of them.
 */
export function toPruneRequests(request: PruneRequest, keepBytes: number, now: number): PruneBuildsRequest[] {
  const seconds = BigInt(request.keepDuration || "0") / NANOS_PER_SECOND;
  const age = seconds > 0n && { unusedSinceSeconds: Math.floor(now / 1000) - Number(seconds) };
  return parseFilters(request.filter, now).map((filter) => ({
    filter: { ...filter, ...age },
    all: request.all,
    keepBytes,
  }));
}

/**
 * Parses filters in containerd's syntax, as far as docker's clients use it: `type==regular,id~=3f2`. Records must match
 * all conditions of at least one filter.
 */
export function parseFilters(filters: string[], now: number): BuildCacheFilter[] {
  const given = filters.filter((filter) => filter !== "").map((filter) => filter.split(","));
  return (given.length === 0 ? [[]] : given).map((conditions) => {
    const values: Filters = new Map();
    for (const [key, value] of conditions.map(parseCondition))
      values.set(key, [...(values.get(key) ?? []), value]);
    return toCacheFilter(values, now);
  });
}

function parseCondition(condition: string): [key: string, value: string] {
  const [, key = "", operator, value = ""] = /^([\w-]+)(?:(==|~=)(.*))?$/s.exec(condition.trim()) ?? [];
  // only ids support prefix matching
  if (key === "" || (operator === "~=" && key !== "id")) {
    throw new CreelError("invalid_filter", { filter: condition });
  }
  return [key, operator === undefined ? "true" : value.replace(/^"(.*)"$/s, "$1")];
}

function toDate(nanos: string): Date | undefined {
  return nanos === "" || nanos === "0" ? undefined : new Date(Number(BigInt(nanos) / 1_000_000n));
}
