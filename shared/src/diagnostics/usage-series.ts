import type { PlottedLoad, PlottedUsage } from "../api/usage.ts";

/** The metrics in each node's usage history. */
export const PLOTTED = [
  "CPU",
  "Memory",
  "NetworkIn",
  "NetworkOut",
  "DiskRead",
  "DiskWrite",
  "Requests",
  "Errors",
  "RequestSeconds",
] as const satisfies (keyof PlottedUsage)[];

/** The history column for each kind of autoscaling metric. */
export const LOAD_NAMES = { requests: "InFlight", cpu: "Cores", metric: "Reported" } as const;

/** The metrics that the leader's node records for each autoscaled service. */
export const LOAD_COLUMNS: readonly (keyof PlottedLoad)[] = ["Replicas", ...Object.values(LOAD_NAMES)];

/** The resolutions of the history: seconds per sample, and the number of samples. */
export const RESOLUTIONS = [
  { step: 5, count: 180 },
  { step: 60, count: 360 },
  { step: 600, count: 1_008 },
] as const;

/** The length of the history: a week. */
export const HISTORY_MINUTES = (RESOLUTIONS[2].step * RESOLUTIONS[2].count) / 60;

/** The series besides those of services: the sum of a node's tasks, and its whole machine. */
export const ALL_TASKS = "tasks";
export const MACHINE = "machine";
