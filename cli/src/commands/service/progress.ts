// The managers' verdicts in words.
import type { ServiceVerdict } from "@creel/shared/api/verdicts";
import { plural } from "../../output/format.ts";
import type { StatusRow } from "../../output/status-lines.ts";

/** How far a service has come: "2 of 3 tasks run, 1 with the new spec". */
export function countText({ Kind, Desired, Ready, Completed, Update }: ServiceVerdict): string {
  if (Kind !== "service") return `${Completed} of ${plural(Desired, "task")} done, ${Ready} running`;
  const count = `${Ready} of ${plural(Desired, "task")} ${Desired === 1 ? "runs" : "run"}`;
  return Update
    ? `${count}, ${Update.Ready} with the ${Update.Rollback ? "spec before" : "new spec"}`
    : count;
}

/** The line of a service that is on its way. */
export function progressRow(verdict: ServiceVerdict, isNamed: boolean): StatusRow {
  return { text: `${isNamed ? `${verdict.Name}: ` : ""}${countText(verdict)}`, detail: verdict.Cause?.Text };
}

/** The line of a service that has converged. */
export function convergedText({ Kind, Name }: Pick<ServiceVerdict, "Kind" | "Name">): string {
  return Kind === "scheduled"
    ? `Job ${Name} runs at the times of its schedule: see creel job ls`
    : `verify: Service ${Name} converged`;
}

/** The line of a service that a failed deployment has taken back. */
export function undoneText({ Name }: ServiceVerdict): string {
  return `${Name} is back at the version before`;
}

/** Why waiting for a service has ended without success. */
export function failureText(verdict: ServiceVerdict): string {
  const { Name, State, Cause, UpdateFailure: update } = verdict;
  const cause = Cause ? `: ${Cause.Text}` : "";
  if (!update) return `service ${Name} ${State === "stuck" ? "cannot" : "did not"} converge${cause}`;
  const what = State === "paused" ? `${update.Rollback ? "rollback" : "update"} paused` : "rolled back";
  const task = Cause?.TaskID ? `\n  ${Cause.Text}` : "";
  return `service ${what}${update.Message && `: ${update.Message}`}${task}`;
}
