import type { Millis } from "@creel/shared";
import { nextTime } from "@creel/shared/cron";
import { type Node, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { hasLeft, isDrained, type StoreView, type TaskRecord } from "../../../state/store/mod.ts";
import { runsOnce } from "../restart-policy.ts";

const NODE_TIMEOUT_MS = 10 * 60_000;
/** The run has to be over when the next one is due, which would be skipped otherwise. */
const BEFORE_NEXT_RUN_MS = 1_000;

/**
 * How long to keep a task on a down node before stopping it; 0 for no wait. Applies only to a scheduled run that would not be
 * retried: abandoning it fails the run, although it may still be working.
 */
export function awaitedUntil(view: StoreView, node: Node, task: TaskRecord): Millis {
  const job = view.service(task.serviceId);
  if (!job || !runsOnce(job) || task.state !== TaskState.TASK_STATE_RUNNING) return 0;
  if (hasLeft(node) || isDrained(node)) return 0;
  const since = node.status?.since ?? 0;
  const { schedule } = policyOf(job.spec);
  const next = (schedule && nextTime(schedule, since)) ?? Number.POSITIVE_INFINITY;
  return Math.min(since + NODE_TIMEOUT_MS, next - BEFORE_NEXT_RUN_MS);
}
