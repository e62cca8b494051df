import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { STACK_VALUES } from "@creel/shared/kinds/deployment";
import { joinedServices, MAX_SENT_BYTES, sentParts } from "@creel/shared/stack";
import { type StoreView, stackOf } from "../store/mod.ts";
import { invalid } from "./validation.ts";

/** Refuses sent files that are not stored, and files and namespaces of another stack. */
export function checkStackReferences(spec: ServiceSpec, view: StoreView): void {
  const container = spec.task?.container;
  const stack = stackOf({ spec });
  for (const name of joinedServices(container)) {
    const other = view.serviceByName(name);
    if (!other || stackOf(other) !== stack || name === spec.name)
      throw invalid(
        `service ${spec.name} cannot share namespaces with ${name}: its stack has no other service of that name`,
      );
  }
  for (const { source, target, parts } of container?.sent?.files ?? []) {
    if (!target.startsWith("/")) throw invalid(`the target of ${source} must be an absolute path: ${target}`);
    if (!parts.every((id) => id.startsWith(`${stack}/`) && view.of(STACK_VALUES).get(id)))
      throw invalid(`the managers do not have the files of ${source}: send them with creel up`);
  }
  const bytes = sentParts(container).reduce((sum, id) => sum + view.of(STACK_VALUES).get(id)!.data.length, 0);
  // names and modes come on top of the limit, and a folder may be mounted twice
  if (bytes > 2 * MAX_SENT_BYTES)
    throw invalid(`the files that are sent with service ${spec.name} have ${bytes} bytes: that is too much`);
}
