import { setFlagsFromString } from "node:v8";
import { parseBoolean } from "@creel/builder";
import { CreelError } from "@creel/shared";
import { anyOf, type Filters } from "@creel/shared/filters";

// The flag "l" makes regular expressions from clients match in linear time, as Go's do.
setFlagsFromString("--enable-experimental-regexp-engine");
/** Limited because each name pattern is matched against every listed object. */
const MAX_PATTERNS = 64 << 10;

/**
 * Parses the `filters` parameter, in both forms that clients send: `{"key":["value"]}` and
 * `{"key":{"value":true}}`. Rejects keys that are not in `known`.
 */
export function parseFilters(raw: string, known: readonly string[]): Filters {
  const filters: Filters = new Map();
  if (raw === "") return filters;
  let parsed: unknown;
  try {
    parsed = JSON.parse(raw);
  } catch {
    throw new CreelError("invalid_filter", { filter: raw });
  }
  if (parsed === null) return filters;
  if (typeof parsed !== "object" || Array.isArray(parsed))
    throw new CreelError("invalid_filter", { filter: raw });
  for (const [key, values] of Object.entries(parsed)) {
    if (!known.includes(key)) throw new CreelError("invalid_filter", { filter: key });
    const list = valuesOf(values);
    if (list === undefined) throw new CreelError("invalid_filter", { filter: raw });
    if (key === "name" && list.join("").length > MAX_PATTERNS)
      throw new CreelError("invalid_filter", { filter: `name: more than ${MAX_PATTERNS} characters` });
    if (list.length > 0) filters.set(key, list);
  }
  return filters;
}

function valuesOf(values: unknown): string[] | undefined {
  if (Array.isArray(values)) return values.every((v) => typeof v === "string") ? values : undefined;
  if (typeof values !== "object" || values === null) return undefined;
  const entries = Object.entries(values);
  if (!entries.every(([, on]) => typeof on === "boolean")) return undefined;
  return entries.filter(([, on]) => on).map(([value]) => value);
}

/**
 * Whether `value` matches one of the filter's values, which are regular expressions as with Docker. The leading slash of
 * container names is optional.
 */
export function nameMatches(filters: Filters, key: string, value: string): boolean {
  return anyOf(filters, key, (wanted) =>
    [value, value.replace(/^\//, "")].some((name) => matches(name, wanted)),
  );
}

function matches(name: string, wanted: string): boolean {
  if (name === wanted) return true;
  try {
    return new RegExp(wanted, "l").test(name);
  } catch {
    // an invalid pattern only matches literally
    return false;
  }
}

/** The value of a boolean filter; undefined if the filter is absent. */
export function booleanFilter(filters: Filters, key: string): boolean | undefined {
  const values = filters.get(key);
  if (values === undefined) return undefined;
  const value = values.length === 1 ? parseBoolean(values[0]!) : undefined;
  if (value !== undefined) return value;
  throw new CreelError("invalid_filter", { filter: `${key}=${values}` });
}
