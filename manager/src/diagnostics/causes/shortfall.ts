import { type Millis, minOf } from "@creel/shared";
import type { TaskRecord } from "../../state/store/mod.ts";
import type { ReplicaStatus } from "./replicas.ts";

/** How long a first start, including the image pull and health check, may take before it is reported as a problem. */
export const START_GRACE_MS = 120_000;

/** Why a service has fewer running replicas than desired, whether or not it may still converge. */
export type Shortfall =
  /** Replicas are crash-looping, or a job's have failed permanently. `task` is one of the failures. */
  | { code: "failing"; since: Millis; task: TaskRecord }
  /** Replicas are overdue. `lostNodeId` is set if node loss is the only reason. */
  | { code: "missing"; since: Millis; lostNodeId: string }
  /** Replicas are starting after a change by the user. */
  | { code: "starting"; since: Millis };

export function shortfallOf({ failures, missing }: ReplicaStatus, now: Millis): Shortfall | undefined {
  const [task] = failures;
  if (task) return { code: "failing", since: minOf(failures.map(({ updatedAt }) => updatedAt)), task };
  if (missing.length === 0) return undefined;
  const since = minOf(missing.map((each) => each.since));
  const overdue = missing.filter((each) => !each.isStarting || now - each.since >= START_GRACE_MS);
  const [first] = overdue;
  if (!first) return { code: "starting", since };
  return {
    code: "missing",
    since,
    lostNodeId: overdue.every((each) => each.lostNodeId) ? first.lostNodeId : "",
  };
}
