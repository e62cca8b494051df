// Where a task with host directories may run. Whether that node's disk is usable is the node's check (shared/src/data/places.ts).
//
// | the directory                              | the task runs                | operator's override      |
// |--------------------------------------------|------------------------------|--------------------------|
// | is being restored                          | nowhere                      |                          |
// | is data of a stack                         | where its slot has had it    | up --reset-path          |
// | was restored, or its cluster was           | where its data has come back | backup run --accept      |
// | is on a data disk, and has a single writer | where it was last written    | drain, constraint, adopt |
// | has a standby copy, and a single writer    | the same                     | the same                 |
// | any other                                  | anywhere, as in Swarm        |                          |
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackPath } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { policyOf } from "@creel/shared/policy";
import { hostPathOf, isFolder } from "@creel/shared/volume-mounts";
import { replicasIn } from "../../state/feature-state/scaling-rule.ts";
import {
  lastWrittenOn,
  mountsFolder,
  nodePathsOf,
  pathUser,
  restoredDirectories,
  usersOfPath,
} from "../../state/locations/directories.ts";
import { locksVolumes, operationsIn, replacementText } from "../../state/locations/mod.ts";
import {
  acceptsTasks,
  hasLeft,
  isDrained,
  isPerNode,
  type StoreView,
  stackOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { fitsSpec } from "./filters.ts";
import { commonNodes, type DataNodes } from "./requirements.ts";

/** Decides which nodes a task may run on because of its host directories, during one round of the scheduler. */
export class DirectoryPlacement {
  readonly #view: StoreView;
  /** The node of each user of a path, including this round's assignments. */
  readonly #users = new Map<StackPath, Record<string, string>>();

  constructor(view: StoreView) {
    this.#view = view;
  }

  /** Narrows `others`, the nodes that the task's volumes allow. Undefined if any node will do. */
  nodesFor(service: Service, task: TaskRecord, others?: DataNodes): DataNodes | undefined {
    const view = this.#view;
    if (!task.spec.container?.mounts.some(hostPathOf)) return others;
    const hold = operationsIn(view).find(
      (each) =>
        locksVolumes(each) && each.volumes.some(({ name }) => isFolder(name) && mountsFolder(task, name)),
    );
    if (hold) return { ids: new Set(), text: replacementText(view, hold) };
    const recorded = commonNodes([others, this.recordedByStack(service, task)]);
    if (isPerNode(service) || policyOf(service.spec).data.isCache) return recorded;
    return commonNodes([recorded, restoredNodes(view, task)]) ?? dataDiskNode(view, service, task);
  }

  /** The nodes allowed by the stack's recorded paths. If `task` is omitted, the nodes for a new task. */
  recordedByStack(service: Service, task?: TaskRecord): DataNodes | undefined {
    return commonNodes(
      nodePathsOf(this.#view, service, task?.spec).map((path) => {
        const ids = this.#nodesOf(path, service, task);
        return ids.length === 0 ? undefined : { ids: new Set(ids), text: this.#describe(path, ids) };
      }),
    );
  }

  /** Records that the task's data is on this node. */
  claim(service: Service, task: TaskRecord, nodeId: string): void {
    if (policyOf(service.spec).data.isCache) return;
    for (const path of nodePathsOf(this.#view, service, task.spec))
      this.#usersOf(service, path)[pathUser(service, task)] ??= nodeId;
  }

  #usersOf(service: Service, path: StackPath): Record<string, string> {
    return this.#users.getOrInsertComputed(path, () => usersOfPath(this.#view, stackOf(service) ?? "", path));
  }

  #nodesOf(path: StackPath, service: Service, task: TaskRecord | undefined): string[] {
    if (policyOf(service.spec).data.isCache) return path.nodeIds;
    const users = this.#usersOf(service, path);
    const own = task && users[pathUser(service, task)];
    if (own) return [own];
    // replicas of the same service may use the directory on different nodes
    const isSibling = (user: string) =>
      replicasIn(service.spec) > 1 && user.startsWith(`${service.spec?.name}.`);
    const used = Object.entries(users).flatMap(([user, id]) => (isSibling(user) ? [] : id));
    return used.length > 0 ? [...new Set(used)] : path.nodeIds;
  }

  #describe({ path, nodePath }: StackPath, ids: string[]): string {
    const nodes = ids.flatMap((id) => this.#view.node(id) ?? []);
    const where = nodes.map(hostnameOf).join(", ") || "a node that was removed";
    const steps =
      nodes.length > 0
        ? "drain that node, copy the data to another one,"
        : `restore its backup with creel backup restore ${nodePath}, or put the data on another node`;
    const remedy = nodes.some(acceptsTasks)
      ? ""
      : `: to run elsewhere, ${steps} and run creel up --reset-path ${path}`;
    return `its data is in ${nodePath} on ${where}${remedy}`;
  }
}

function restoredNodes(view: StoreView, task: TaskRecord): DataNodes | undefined {
  return commonNodes(
    restoredDirectories(view, task).map(({ path, nodeIds, hostnames }) => {
      const where = hostnames.join(", ");
      const text =
        nodeIds.length > 0
          ? `the data of ${path} is on ${where}`
          : `the data of ${path} was on ${where}: restore its backup with creel backup restore ${path}, or accept the loss with creel backup run --accept ${path}`;
      return { ids: new Set(nodeIds), text };
    }),
  );
}

/**
 * Pins a single replica to the node where it last wrote. On another node, the path would be empty.
 */
function dataDiskNode(view: StoreView, { id, spec }: Service, task: TaskRecord): DataNodes | undefined {
  if (spec.mode?.$case !== "replicated" || spec.mode.value.replicas !== 1) return undefined;
  return commonNodes(
    policyOf(spec).data.written.map((mount) => {
      const path = hostPathOf(mount);
      const node = path && lastWrittenOn(view, id, path);
      if (!node || hasLeft(node) || isDrained(node) || !fitsSpec(task.spec, node)) return undefined;
      return {
        ids: new Set([node.id]),
        text: `its data is in ${path} on ${hostnameOf(node)}: to use that directory on another node, run creel volume adopt ${path} NODE`,
      };
    }),
  );
}
