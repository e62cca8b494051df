import type { TaskSpec } from "../gen/creel/cluster/v1/objects.ts";

export const DEFAULT_GRACE_SECONDS = 10;
const MAX_GRACE_SECONDS = 2 ** 31 - 1;

/** Seconds between a task's stop signal and SIGKILL. */
export function graceSeconds({ spec }: { spec: TaskSpec | undefined }): number {
  const ms = spec?.container?.stopGracePeriod ?? 0;
  if (ms === 0 && spec?.container?.stopGracePeriodNanos === 0) return 0;
  return ms > 0 ? Math.min(Math.max(1, Math.round(ms / 1000)), MAX_GRACE_SECONDS) : DEFAULT_GRACE_SECONDS;
}
