import { CreelError, type ErrorCode } from "@creel/shared";
import type { Node, Service, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { taskName } from "@creel/shared/task-template";
import type { ClusterView } from "../backend/backend.ts";

/** Finds an object by its id, else its name, else a unique prefix of its id. Throws `notFound` if there is none. */
export function findOne<T extends { id: string }>(
  objects: T[],
  ref: string,
  nameOf: (object: T) => string,
  notFound: ErrorCode,
): T {
  const exact = objects.find(({ id }) => id === ref);
  if (exact) return exact;
  const byName = objects.filter((object) => nameOf(object) === ref);
  const [found, other] =
    byName.length > 0 ? byName : objects.filter(({ id }) => ref !== "" && id.startsWith(ref));
  if (!found) throw new CreelError(notFound, { id: ref });
  if (other) throw new CreelError("ambiguous_id", { id: ref });
  return found;
}

export const findService = (view: ClusterView, id: string): Service =>
  view.service(id) ??
  view.serviceByName(id) ??
  findOne(view.services(), id, (service) => service.spec?.name ?? "", "no_such_service");

/** Finds a node; `self` is the id of this node, which clients may call "self". */
export const findNode = (view: ClusterView, id: string, self: string): Node =>
  findOne(
    view.nodes(),
    id === "self" ? self : id,
    (node) => node.description?.hostname ?? "",
    "no_such_node",
  );

export const findTask = (view: ClusterView, id: string): Task =>
  view.task(id) ?? findOne(view.tasks(), id, taskName, "no_such_task");
