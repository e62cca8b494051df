import { CreelError } from "@creel/shared";
import type { BuildCacheRecord, PruneBuildsRequest } from "@creel/shared/gen/engine/v1/build.ts";
import type { Filter } from "@creel/shared/gen/engine/v1/engine.ts";
import type { PruneRequest, UsageRecord } from "@creel/shared/gen/moby/buildkit/v1/control.ts";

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

/** Converts `docker buildx prune`: to several requests if it has several filters, one of which must match. */
export function toPruneRequests(request: PruneRequest, keepBytes: number): PruneBuildsRequest[] {
  const seconds = BigInt(request.keepDuration || "0") / NANOS_PER_SECOND;
  const age = seconds > 0n ? [{ key: "unused-for", values: [`${seconds}s`] }] : [];
  return parseFilters(request.filter).map((filters) => ({
    filters: [...filters, ...age],
    all: request.all,
    keepBytes,
  }));
}

/**
 * Parses filters in containerd's syntax, as far as docker's clients use it: `type==regular,id~=3f2`. Records must match
 * all conditions of at least one filter.
 */
export function parseFilters(filters: string[]): Filter[][] {
  const given = filters.filter((filter) => filter !== "");
  return given.length === 0 ? [[]] : given.map((filter) => filter.split(",").map(parseCondition));
}

function parseCondition(condition: string): Filter {
  const [, key = "", operator, value = ""] = /^([\w-]+)(?:(==|~=)(.*))?$/s.exec(condition.trim()) ?? [];
  // only ids are matched by their beginning
  if (key === "" || (operator === "~=" && key !== "id")) {
    throw new CreelError("invalid_filter", { filter: condition });
  }
  return { key, values: [operator === undefined ? "true" : value.replace(/^"(.*)"$/s, "$1")] };
}

function toDate(nanos: string): Date | undefined {
  return nanos === "" || nanos === "0" ? undefined : new Date(Number(BigInt(nanos) / 1_000_000n));
}
