import { CreelError } from "@creel/shared";
import type { Filters } from "@creel/shared/filters";
import type { BuildCacheFilter } from "@creel/shared/gen/engine/v1/build.ts";
import type { ImageFilter } from "@creel/shared/gen/engine/v1/engine.ts";
import { booleanFilter } from "../http/filters.ts";
import { untilSeconds } from "./prune-filter.ts";

/** The names of the filters of the build cache. */
export const CACHE_FILTERS = [
  "description",
  "id",
  "inuse",
  "parent",
  "parents",
  "private",
  "shared",
  "type",
  "until",
  "unused-for",
];

/** Converts the filters of `docker images` and `docker image prune`. */
export function toImageFilter(filters: Filters, now: number): ImageFilter {
  return {
    references: filters.get("reference") ?? [],
    dangling: booleanFilter(filters, "dangling"),
    labels: filters.get("label") ?? [],
    withoutLabels: filters.get("label!") ?? [],
    before: filters.get("before") ?? [],
    since: filters.get("since") ?? [],
    untilSeconds: untilSeconds(filters, "until", now),
  };
}

/** Converts the filters of `docker builder prune` and `docker buildx du`. */
export function toCacheFilter(filters: Filters, now: number): BuildCacheFilter {
  const unknown = [...filters.keys()].find((key) => !CACHE_FILTERS.includes(key));
  if (unknown !== undefined) throw new CreelError("invalid_filter", { filter: unknown });
  // without a value, these mean true
  const flag = (key: string) => filters.get(key)?.[0] === "" || booleanFilter(filters, key);
  const isPrivate = flag("private");
  return {
    ids: filters.get("id") ?? [],
    kinds: filters.get("type") ?? [],
    descriptions: filters.get("description") ?? [],
    parents: [...(filters.get("parent") ?? []), ...(filters.get("parents") ?? [])],
    inUse: flag("inuse"),
    shared: isPrivate === undefined ? flag("shared") : !isPrivate,
    unusedSinceSeconds: untilSeconds(filters, "unused-for", now) ?? untilSeconds(filters, "until", now),
  };
}
