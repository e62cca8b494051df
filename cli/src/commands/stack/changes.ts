import type { StackChange } from "@creel/shared/api/stacks";

const VERBS = { create: "Creating", update: "Updating", replace: "Replacing", remove: "Removing" };
const PLANNED = { create: "is created", update: "is updated", replace: "is replaced", remove: "is removed" };

const detailsOf = ({ Details, Keys = Details }: StackChange) =>
  Keys.length > 0 ? `: ${Keys.join(", ")}` : "";

/** A change as it is being made. */
export function changeLine(change: StackChange): string {
  return `${VERBS[change.Action]} ${change.Kind} ${change.Name}${change.ID ? ` (id: ${change.ID})` : ""}${detailsOf(change)}`;
}

/** A change in a plan or in the history. */
export function plannedLine(change: StackChange): string {
  return `${change.Kind} ${change.Name} ${PLANNED[change.Action]}${detailsOf(change)}`;
}
