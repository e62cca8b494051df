import type { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { valuesInUse } from "@creel/shared/kinds/stack-env";
import { type StoreView, stackOf } from "../../../state/store/mod.ts";

/** The `creel env` values to redact from an operation's errors, which may quote the output of a service's commands. */
export function valuesToRedact(view: StoreView, { volumes }: Pick<Operation, "volumes">): string[] {
  // Match a templated name such as db-{{.Task.Slot}} up to its first placeholder.
  const isOperationVolume = ({ source }: { source: string }) =>
    source !== "" && volumes.some(({ name }) => name.startsWith(source.split("{{")[0] ?? ""));
  const users = view.services().filter(({ spec }) => spec.task?.container?.mounts.some(isOperationVolume));
  return [...new Set(users.map(stackOf))].flatMap((stack) => valuesInUse(view, stack));
}
