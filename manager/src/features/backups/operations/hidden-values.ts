import type { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { valuesInUse } from "@creel/shared/kinds/stack-env";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

/** The values of `creel env` of the stacks that mount an operation's volumes. Its errors quote the output of their commands. */
export function valuesOfOperation(view: StoreView, { volumes }: Pick<Operation, "volumes">): string[] {
  // up to its first placeholder, as in db-{{.Task.Slot}}
  const isOfOperation = ({ source }: { source: string }) =>
    source !== "" && volumes.some(({ name }) => name.startsWith(source.split("{{")[0] ?? ""));
  const users = view.services().filter(({ spec }) => spec.task?.container?.mounts.some(isOfOperation));
  return [...new Set(users.map(stackOf))].flatMap((stack) => valuesInUse(view, stack));
}
