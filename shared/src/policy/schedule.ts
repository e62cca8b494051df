import { invalid } from "../errors/error.ts";
import type { Settings } from "./settings.ts";
import { hasJobMode, type PolicySpec } from "./spec.ts";

const DEFAULT_DEADLINE_MS = 3_600_000;

/** A job's cron schedule. */
export interface Schedule {
  pattern: string;
  timeZone: string;
  /** The action when a run is due while the previous one is still active. */
  overlap: "skip" | "replace";
  /** How late a run may start. */
  deadlineMs: number;
  /** How long a run may take; 0: without limit. */
  timeoutMs: number;
}

/** Undefined without a schedule. Throws if the service has one but is not a job. */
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
