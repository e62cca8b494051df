import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackPath } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { policyOf } from "@creel/shared/policy";
import { ANONYMOUS_LABEL } from "@creel/shared/volume-mounts";
import { nodePathsOf, pathUser, usersOfPath } from "../locations/mod.ts";
import { acceptsTasks, type StoreView, stackOf, type TaskRecord } from "../store/mod.ts";
import { fitsSpec } from "./filters.ts";
import type { DataNodes } from "./requirements.ts";

/** The nodes that are in all of these; undefined if there are no conditions. */
export function commonNodes(all: (DataNodes | undefined)[]): DataNodes | undefined {
  const given = all.filter((each) => each !== undefined);
  const [first] = given;
  return (
    first && {
      ids: new Set([...first.ids].filter((id) => given.every(({ ids }) => ids.has(id)))),
      text: given.map(({ text }) => text).join("; "),
    }
  );
}

/** Decides which nodes a task may run on because of its stack's data in folders of nodes, during one round of the scheduler. */
export class NodePathPlacement {
  readonly #view: StoreView;
  /** With the tasks that were assigned in this round. */
  readonly #users = new Map<StackPath, Record<string, string>>();

  constructor(view: StoreView) {
    this.#view = view;
  }

  /** Undefined if any node will do. Without a task: the nodes for a new one. */
  nodesFor(service: Service, task?: TaskRecord): DataNodes | undefined {
    return commonNodes(
      nodePathsOf(this.#view, service, task?.spec).map((path) => {
        const ids = this.#nodesOf(path, service, task);
        return ids.length === 0 ? undefined : { ids: new Set(ids), text: this.#describe(path, ids) };
      }),
    );
  }

  /** The task has its data on this node from now on. */
  claim(service: Service, task: TaskRecord, nodeId: string): void {
    if (policyOf(service.spec).data.isCache) return;
    for (const path of nodePathsOf(this.#view, service, task.spec))
      this.#usersOf(service, path)[pathUser(service, task)] ??= nodeId;
  }

  #usersOf(service: Service, path: StackPath): Record<string, string> {
    const users = this.#users.get(path) ?? usersOfPath(this.#view, stackOf(service) ?? "", path);
    this.#users.set(path, users);
    return users;
  }

  #nodesOf(path: StackPath, service: Service, task: TaskRecord | undefined): string[] {
    if (policyOf(service.spec).data.isCache) return path.nodeIds;
    const users = this.#usersOf(service, path);
    const own = task && users[pathUser(service, task)];
    if (own) return [own];
    // further replicas may have the folder of another node
    const mode = service.spec?.mode;
    const isSibling = (user: string) =>
      mode?.$case === "replicated" && mode.value.replicas > 1 && user.startsWith(`${service.spec?.name}.`);
    const used = Object.entries(users).flatMap(([user, id]) => (isSibling(user) ? [] : id));
    return used.length > 0 ? [...new Set(used)] : path.nodeIds;
  }

  #describe({ path, nodePath }: StackPath, ids: string[]): string {
    const nodes = ids.flatMap((id) => this.#view.node(id) ?? []);
    const where = nodes.map(hostnameOf).join(", ") || "a node that was removed";
    const remedy = nodes.some(acceptsTasks)
      ? ""
      : `: to run elsewhere, drain that node, copy the data to another one, and run creel up --reset-path ${path}`;
    return `its data is in ${nodePath} on ${where}${remedy}`;
  }
}

/** The node on which a task can take over the anonymous volumes of the previous one of its slot; undefined if there is none. */
export function nodeOfAnonymousVolumes(view: StoreView, task: TaskRecord): DataNodes | undefined {
  const isNamed = ({ spec }: TaskRecord) =>
    spec.container?.mounts.some(({ volumeLabels }) => ANONYMOUS_LABEL in volumeLabels);
  if (!isNamed(task)) return undefined;
  const previous = view
    .recordsOfService(task.serviceId)
    .filter(({ slot, containerId }) => slot === task.slot && containerId !== "")
    .sort((a, b) => a.createdAt - b.createdAt)
    .at(-1);
  const node = previous && !isNamed(previous) ? view.node(previous.nodeId) : undefined;
  return node && acceptsTasks(node) && fitsSpec(task.spec, node)
    ? { ids: new Set([node.id]), text: `its anonymous volumes are on ${hostnameOf(node)}` }
    : undefined;
}
