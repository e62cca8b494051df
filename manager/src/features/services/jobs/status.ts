import type { Millis } from "@creel/shared";
import { plural } from "@creel/shared/amounts";
import type { ServiceState } from "@creel/shared/api/overview";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hasSchedule, isDormantJob } from "@creel/shared/schedule";
import { factsIn } from "@creel/shared/service-facts";
import { taskName, terminationText } from "../../../diagnostics/causes/format.ts";
import {
  causeLines,
  type DetectedProblem,
  type DiagnosticContext,
  serviceSubject,
} from "../../../diagnostics/causes/problem.ts";
import type { ReplicaStatus } from "../../../diagnostics/causes/replicas.ts";
import { START_GRACE_MS } from "../../../diagnostics/causes/shortfall.ts";
import type { Verdict } from "../../../diagnostics/causes/verdict.ts";
import { nodeDownId } from "../../../diagnostics/status/nodes.ts";
import { whyService } from "../../../diagnostics/why/service.ts";
import { scheduleCauses } from "./describe.ts";
import { openRun } from "./runs.ts";

/** The job's current problem, if any. A failure is reported until a run succeeds. */
export function jobProblem(
  facts: DiagnosticContext,
  job: Service,
  { replicas, shortfall }: Verdict,
): DetectedProblem | undefined {
  const { view, now } = facts;
  const Subject = serviceSubject(job);
  const problem = (what: string, since: Millis, causes: () => string[]): DetectedProblem => ({
    ID: `service/${job.id}`,
    Kind: "job-failed",
    Severity: "warning",
    Subject,
    Summary: `job ${Subject.Name}${what}`,
    since,
    alertDelay: 0,
    causes,
  });
  // A one-off task's result is shown directly to the user who ran it.
  if (factsIn(job.spec.labels).runOf !== undefined || isDormantJob(job)) return undefined;
  if (hasSchedule(job.spec)) {
    const [cause] = scheduleCauses(job);
    if (cause) return problem(" has failed", cause.at || job.meta!.updatedAt, () => [cause.text]);
    if (!isInRun(job)) return undefined;
  }
  const { desired, completed } = replicas;
  if (completed >= desired) return undefined;
  if (shortfall?.code === "failing") {
    const { task } = shortfall;
    return problem(" has failed", task.updatedAt, () => [
      `${taskName(view, task)}: ${terminationText(view, task)}`,
    ]);
  }
  // a job's task may wait for its turn, or for its next attempt
  if (shortfall && now - shortfall.since >= START_GRACE_MS) {
    const causes = () => causeLines(whyService(facts, job));
    const { since } = shortfall;
    const lostNodeId = shortfall.code === "missing" ? shortfall.lostNodeId : "";
    if (!lostNodeId) return problem(" does not start", since, causes);
    return { ...problem(" waits for its node", since, causes), CausedBy: nodeDownId(lostNodeId) };
  }
  const progress = `: ${completed} of ${plural(desired, "task")} completed`;
  return { ...problem(progress, job.jobStatus?.lastExecution ?? now, () => []), Severity: "pending" };
}

export function jobState(
  job: Service,
  { desired, completed }: ReplicaStatus,
  problem?: DetectedProblem,
): ServiceState {
  if (problem && problem.Severity !== "pending") return "failed";
  if (hasSchedule(job.spec)) return isInRun(job) ? "running" : "scheduled";
  if (desired === 0 || isDormantJob(job)) return "stopped";
  return completed >= desired ? "completed" : "running";
}

function isInRun({ jobStatus }: Service): boolean {
  return jobStatus !== undefined && Boolean(openRun(jobStatus));
}
