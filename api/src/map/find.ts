import { CreelError, type ErrorCode, invalid } from "@creel/shared";
import { type Node, NodeState, type Service, type Task } from "@creel/shared/gen/cluster/v1/objects.ts";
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

/**
 * Finds a node; `self` is the id of this node, which clients may call "self". A worker that is down does not count if a live node
 * has its name, as after a machine has joined again.
 */
export function findNode(view: ClusterView, id: string, self: string): Node {
  const isDown = ({ status }: Node) => status?.state === NodeState.NODE_STATE_DOWN;
  const named = view.nodes().filter((node) => nameOfNode(node) === id);
  const hasLiveNode = named.some((node) => !isDown(node));
  const replaced = hasLiveNode ? named.filter((node) => isDown(node) && !node.manager) : [];
  const nodes = view.nodes().filter((node) => !replaced.includes(node));
  return findOne(nodes, id === "self" ? self : id, nameOfNode, "no_such_node");
}

/** As {@link findNode}, but a shared name is ambiguous: the user may mean the old entry, and must not lose the live node. */
export function findNodeToRemove(view: ClusterView, id: string, self: string): Node {
  const ids = view.nodes().flatMap((node) => (nameOfNode(node) === id ? node.id : []));
  if (ids.length > 1)
    throw invalid(`${ids.length} nodes are named ${id}: use the id of one of them (${ids.join(", ")})`);
  return findNode(view, id, self);
}

const nameOfNode = ({ description }: Node): string => description?.hostname ?? "";

export const findTask = (view: ClusterView, id: string): Task =>
  view.task(id) ?? findOne(view.tasks(), id, taskName, "no_such_task");
