import { nearestLabel, needsAdmin } from "@creel/shared/labels";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Scope } from "./scope.ts";

/** For each allowed field: true for any value, or a function that lists the disallowed parts of the value. */
export type Allowed<T> = { [K in keyof T]?: true | ((value: NonNullable<T[K]>) => string[]) };

/** User-facing names of the most commonly requested fields; other fields use their stored names. */
const NAMES: Record<string, string> = {
  apparmorDisabled: "apparmor=unconfined",
  cgroupParent: "a cgroup parent",
  usernsMode: "userns=host",
  utsMode: "uts=host",
  runtime: "another runtime",
  driverOptions: "driver options of a network",
  hostNetwork: "the network host",
  pidMode: "pid=host",
  seccomp: "another seccomp policy",
  subnet: "a custom subnet",
  unmaskPaths: "systempaths=unconfined",
  volumeOptions: "driver options of a volume",
};

/**
 * Lists the fields that are set in `object` but not allowed. A newly added field is thus denied until it is
 * listed.
 */
export function unlisted<T extends object>(object: T, allowed: Allowed<T>): string[] {
  return Object.entries(object).flatMap(([field, value]) => {
    const rule = allowed[field as keyof T];
    if (rule === true || isUnset(value)) return [];
    if (rule) return rule(value);
    return NAMES[field] ?? field.replace(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
  });
}

function isUnset(value: unknown): boolean {
  if (typeof value !== "object" || value === null) return !value;
  // a map's keys count, also with empty values
  return Object.keys(value).length === 0;
}

/** A rule that allows the values that pass `test`, and reports the others as `what VALUE`. */
export function only(what: string, test: RegExp): (values: string | string[]) => string[] {
  return (values) => [values].flat().flatMap((value) => (test.test(value) ? [] : `${what} ${value}`));
}

/** Limited because each suggestion takes about a millisecond. */
const MAX_SUGGESTIONS = 50;

/** Lists the labels that the user may not set. */
export function unlistedLabels(scope: Scope, labels: Record<string, string>): string[] {
  return Object.entries(labels).flatMap(([name, value], i) => {
    if (name === STACK_LABEL) return scope.hasStack(value) ? [] : `the label ${name}=${value}`;
    if (!needsAdmin(name) && !name.startsWith("com.docker.swarm.")) return [];
    const meant = i < MAX_SUGGESTIONS && nearestLabel(name);
    return `the label ${name}${meant ? ` (did you mean ${meant}?)` : ""}`;
  });
}
