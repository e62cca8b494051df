// Redacts failure explanations, removing what the user may not read about other stacks' tasks.
import type { Why, WhyCause } from "@creel/shared";
import type { Job } from "@creel/shared/api/jobs";
import type { Scope } from "./scope.ts";
import { HIDDEN, redactedError, withoutCommands } from "./task-errors.ts";

/** The causes of a node's state that quote output of tasks or their backups. */
const QUOTING: Partial<Record<WhyCause["code"], string>> = {
  failed: "tasks have failed",
  avoided: "tasks have failed, and the scheduler prefers other nodes for them",
  "backup-failed": "a backup has failed",
  "volume-operation": "a volume is backed up, restored or moved",
};

/** Redacts an explanation that the user may request. A node's explanation covers all stacks. */
export function limitedWhy(scope: Scope, whole: Why): Why {
  // a service's risk may quote one of its settings
  const hidesRisks = whole.kind === "service" && !scope.owns(scope.view.service(whole.id)?.spec);
  const why = { ...whole, causes: whole.causes.filter(({ code }) => !(hidesRisks && code === "risk")) };
  if (scope.user.role === "viewer" || why.kind !== "node") return withoutCommands(scope, why);
  const isOwn = (task: string) =>
    scope.owns(scope.view.serviceByName(task.slice(0, task.lastIndexOf(".")))?.spec);
  const causes = why.causes.map((cause) => {
    const what = QUOTING[cause.code];
    const isShown = what === undefined || (cause.tasks.length > 0 && cause.tasks.every(isOwn));
    return isShown ? cause : { ...cause, text: `${what}: ${HIDDEN}` };
  });
  return { ...why, causes };
}

export function limitedJob(scope: Scope, job: Job): Job {
  const isOwn = scope.owns(scope.view.service(job.ID)?.spec);
  return {
    ...job,
    Runs: job.Runs.map((run) => ({ ...run, Message: redactedError(scope, isOwn, run.Message) })),
  };
}
