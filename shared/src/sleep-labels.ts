import { durationInMillis } from "./duration.ts";
import { invalid } from "./errors/error.ts";
import type { LabelledSpec } from "./route-labels.ts";
import { SCALE_LABEL, scaleLabels } from "./scale-labels.ts";

/** Names the services with which one sleeps and wakes. */
export const WITH_LABEL = `${SCALE_LABEL}with`;
/** How long a request waits for a service to wake. */
export const WAIT_LABEL = `${SCALE_LABEL}wait`;

const WAIT_MS = { least: 1_000, usual: 60_000, most: 600_000 };
const MAX_NAMES = 100;

/** What a service's labels say about its sleep, besides its scaling rule. */
export interface SleepOptions {
  /** The services that depend on it, as they are written. */
  dependents: string[];
  waitMs: number;
}

/** Throws `invalid_parameter`, naming the label that is wrong. */
export function sleepOptionsOf(spec: LabelledSpec | undefined): SleepOptions {
  const { [WITH_LABEL]: names, [WAIT_LABEL]: wait } = scaleLabels(spec);
  const dependents = names?.split(",").map((name) => name.trim()) ?? [];
  if (dependents.length > MAX_NAMES || !dependents.every((name) => /^\w[\w.-]{0,62}$/.test(name)))
    throw invalid(`${WITH_LABEL} must be the names of up to ${MAX_NAMES} services, such as web,admin`);
  const waitMs = wait === undefined ? WAIT_MS.usual : durationInMillis(wait);
  if (waitMs === undefined || waitMs < WAIT_MS.least || waitMs > WAIT_MS.most)
    throw invalid(`${WAIT_LABEL} must be a duration from 1s to 10m, such as 90s`);
  return { dependents, waitMs };
}
