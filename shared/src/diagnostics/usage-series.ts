import type { PlottedLoad, PlottedUsage } from "../api/usage.ts";

/** What nodes keep a history of. */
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

/** The columns of the loads of a scaling rule. */
export const LOAD_NAMES = { requests: "InFlight", cpu: "Cores", metric: "Reported" } as const;

/** What the leader's node keeps a history of, for each service that scales by its load. */
export const LOAD_COLUMNS: readonly (keyof PlottedLoad)[] = ["Replicas", ...Object.values(LOAD_NAMES)];

/** The resolutions of the history: seconds between two values, and their number. */
export const RESOLUTIONS = [
  { step: 5, count: 180 },
  { step: 60, count: 360 },
] as const;

/** The series besides those of services: the sum of a node's tasks, and its whole machine. */
export const ALL_TASKS = "tasks";
export const MACHINE = "machine";
