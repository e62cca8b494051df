import { type Millis, minOf } from "@creel/shared";
import type { TaskRecord } from "../../state/store/mod.ts";
import type { Replicas } from "./replicas.ts";

/** How long a first start may take, with its download and its health check, before it is a problem. */
export const START_MS = 120_000;

/** What a service lacks, whether or not it may still converge. */
export type Shortfall =
  /** Replicas fail again and again, or those of a job for good. `task` is one of the failures. */
  | { code: "failing"; since: Millis; task: TaskRecord }
  /** Replicas do not run, and should by now. `lostNodeId`: the node whose loss is the only reason, if there is one. */
  | { code: "missing"; since: Millis; lostNodeId: string }
  /** Replicas are on their way, after a change by the user. */
  | { code: "starting"; since: Millis };

export function shortfallOf({ failures, missing }: Replicas, now: Millis): Shortfall | undefined {
  const [task] = failures;
  if (task) return { code: "failing", since: minOf(failures.map(({ updatedAt }) => updatedAt)), task };
  if (missing.length === 0) return undefined;
  const since = minOf(missing.map((each) => each.since));
  const late = missing.filter((each) => !each.isStarting || now - each.since >= START_MS);
  const [first] = late;
  if (!first) return { code: "starting", since };
  return {
    code: "missing",
    since,
    lostNodeId: late.every((each) => each.lostNodeId) ? first.lostNodeId : "",
  };
}
