import type { StackChange } from "@creel/shared/api/stacks";

const VERBS = { create: "Creating", update: "Updating", replace: "Replacing", remove: "Removing" };
const PLANNED = { create: "is created", update: "is updated", replace: "is replaced", remove: "is removed" };

const detailsOf = ({ Details, Keys = Details }: StackChange) =>
  Keys.length > 0 ? `: ${Keys.join(", ")}` : "";

/** Formats a change for the output of a running deployment. */
export function changeLine(change: StackChange): string {
  return `${VERBS[change.Action]} ${change.Kind} ${change.Name}${change.ID ? ` (id: ${change.ID})` : ""}${detailsOf(change)}`;
}

/** Formats a change for a plan or the history. */
export function plannedLine(change: StackChange): string {
  return `${change.Kind} ${change.Name} ${PLANNED[change.Action]}${detailsOf(change)}`;
}
