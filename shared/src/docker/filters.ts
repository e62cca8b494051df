import { withoutTag } from "./image-reference.ts";

/** Docker's filters: for each key the accepted values. */
export type Filters = Map<string, string[]>;

/** Whether there is no filter `key`, or one of its values passes `test`. */
export function anyOf(filters: Filters, key: string, test: (value: string) => boolean): boolean {
  const values = filters.get(key);
  return values === undefined || values.some(test);
}

/** Whether `labels` has all labels of the filter `key`, each `name` or `name=value`. */
export function labelsMatch(filters: Filters, key: string, labels: Record<string, string>): boolean {
  return (filters.get(key) ?? []).every((wanted) => hasLabel(labels, wanted));
}

/** Whether `labels` has the label `wanted`, which is `name` or `name=value`. */
export function hasLabel(labels: Record<string, string>, wanted: string): boolean {
  const at = wanted.indexOf("=");
  const name = at < 0 ? wanted : wanted.slice(0, at);
  if (!Object.hasOwn(labels, name)) return false;
  return at < 0 || labels[name] === wanted.slice(at + 1);
}

/** The keys of the filters of `docker events`. */
export const EVENT_FILTERS = [
  "config",
  "container",
  "daemon",
  "event",
  "image",
  "label",
  "network",
  "node",
  "plugin",
  "scope",
  "secret",
  "service",
  "task",
  "type",
  "volume",
];

/** The filters that select objects of one type by id or name. */
const OBJECT_FILTERS = EVENT_FILTERS.filter((key) => !["event", "label", "scope", "type"].includes(key));

/** The fields of an event that filters use. */
export interface FilteredEvent {
  scope: string;
  type: string;
  action: string;
  id: string;
  attributes: Record<string, string>;
}

/** Whether an event passes the filters of `docker events`. */
export function eventMatches(filters: Filters, event: FilteredEvent): boolean {
  const objectTypes = OBJECT_FILTERS.filter((key) => filters.has(key));
  const matchesAnyObject = objectTypes.some((type) =>
    anyOf(filters, type, (value) => matchesObject(type, value, event)),
  );
  return (
    anyOf(filters, "type", (type) => event.type === type) &&
    anyOf(filters, "scope", (scope) => event.scope === scope) &&
    anyOf(filters, "event", (action) => event.action === action || event.action.startsWith(`${action}:`)) &&
    labelsMatch(filters, "label", event.attributes) &&
    (objectTypes.length === 0 || matchesAnyObject)
  );
}

/** The filter `image` also matches the events of that image's containers. */
function matchesObject(type: string, value: string, event: FilteredEvent): boolean {
  const { id, attributes } = event;
  if (type === "image" && event.type === "container") return isImageName(value, attributes.image);
  if (event.type !== type) return false;
  if (id.startsWith(value) || attributes.name === value) return true;
  return type === "image" && (isImageName(value, attributes.name) || id === `sha256:${value}`);
}

/** A name without a tag stands for all tags. */
function isImageName(value: string, name: string | undefined): boolean {
  return name !== undefined && [name, withoutTag(name)].includes(value);
}
