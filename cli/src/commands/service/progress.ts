// Formats the managers' convergence verdicts as progress and error messages.

import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import type { Wait } from "../../live/progress-log.ts";
import { plural } from "../../output/format.ts";
import type { StatusRow } from "../../output/status-lines.ts";

/** A service's task counts, such as "2 of 3 tasks running, 1 updated". */
export function countText({ Kind, Desired, Ready, Completed, Update }: ServiceVerdict): string {
  if (Kind !== "service") return `${Completed} of ${plural(Desired, "task")} done, ${Ready} running`;
  const count = `${Ready} of ${plural(Desired, "task")} running`;
  return Update ? `${count}, ${Update.Ready} ${Update.Rollback ? "rolled back" : "updated"}` : count;
}

/** The replicas that are done. The count can fall, when a task fails or a rollback begins. */
export function doneCount({ Kind, Ready, Completed, Update }: ServiceVerdict): number {
  return Kind === "service" ? (Update?.Ready ?? Ready) : Completed;
}

/** The status row of a service that is still converging. */
export function progressRow(verdict: ServiceVerdict, isNamed: boolean): StatusRow {
  return { text: `${isNamed ? `${verdict.Name}: ` : ""}${countText(verdict)}`, detail: verdict.Cause?.Text };
}

/** The line of a service that has converged. */
export function convergedText({ Kind, Name }: Pick<ServiceVerdict, "Kind" | "Name">): string {
  return Kind === "scheduled"
    ? `Job ${Name} is scheduled: see creel job ls`
    : `verify: Service ${Name} converged`;
}

/** A service's entry for the progress log, which prints it only if the wait is long. */
export function serviceWait(verdict: ServiceVerdict): Wait {
  return { ...progressRow(verdict, true), subject: verdict.Name, reason: verdict.Cause?.Code ?? "" };
}

/** Describes why a service failed to converge. */
export function failureText(verdict: ServiceVerdict): string {
  const { Name, State, Cause, UpdateFailure: update } = verdict;
  const cause = Cause ? `: ${Cause.Text}` : "";
  if (!update) return `service ${Name} ${State === "stuck" ? "cannot" : "did not"} converge${cause}`;
  const outcome = State === "paused" ? `${update.Rollback ? "rollback" : "update"} paused` : "rolled back";
  const task = Cause?.TaskID ? `\n  ${Cause.Text}` : "";
  return `service ${outcome}${update.Message && `: ${update.Message}`}${task}`;
}
