import { invalid } from "../errors/error.ts";
import type { Settings } from "./settings.ts";
import { hasJobMode, type PolicySpec } from "./spec.ts";

const DEFAULT_DEADLINE_MS = 3_600_000;

/** When a job runs, as its labels say. */
export interface Schedule {
  pattern: string;
  timeZone: string;
  /** What happens at a time at which the previous run has not ended. */
  overlap: "skip" | "replace";
  /** How late a run may start. */
  deadlineMs: number;
  /** How long a run may take; 0: without limit. */
  timeoutMs: number;
}

/** Throws if the service is not a job. */
export function resolveSchedule(settings: Settings, spec: PolicySpec): Schedule | undefined {
  const pattern = settings.get("creel.schedule");
  if (pattern === undefined) {
    for (const option of ["timezone", "overlap", "deadline", "timeout"] as const)
      settings.unused(`creel.schedule.${option}`, "has no label creel.schedule");
    return undefined;
  }
  if (!hasJobMode(spec))
    throw invalid(
      `service ${spec.name} has the label creel.schedule, but is not a job: use --mode replicated-job`,
    );
  return {
    pattern,
    timeZone: settings.get("creel.schedule.timezone") ?? "UTC",
    overlap: settings.get("creel.schedule.overlap") ?? "skip",
    deadlineMs: settings.get("creel.schedule.deadline") ?? DEFAULT_DEADLINE_MS,
    timeoutMs: settings.get("creel.schedule.timeout") ?? 0,
  };
}
