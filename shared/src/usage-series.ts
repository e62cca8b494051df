import type { PlottedUsage } from "./api/usage.ts";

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

/** The resolutions of the history: seconds between two values, and their number. */
export const RESOLUTIONS = [
  { step: 5, count: 180 },
  { step: 60, count: 360 },
] as const;

/** The series besides those of services: the sum of a node's tasks, and its whole machine. */
export const ALL_TASKS = "tasks";
export const MACHINE = "machine";
