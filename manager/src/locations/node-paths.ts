// Data that stacks keep in folders of nodes, and not in volumes.

import { isWithin } from "@creel/shared/data-files";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Service, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackPath } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { write } from "@creel/shared/kind";
import { isNodeData, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { policyOf } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { isLive, isPerNode, occupiesNode, type StoreView, stackOf, type TaskRecord } from "../store/mod.ts";
import { userName } from "./names.ts";

/** The data on nodes that a task of the service mounts, or a part of which it mounts. A task on each node has that node's. */
export function nodePathsOf(
  view: StoreView,
  service: Service,
  spec: TaskSpec | undefined = service.spec?.task,
): StackPath[] {
  const binds = spec?.container?.mounts.filter(({ type }) => type === "bind") ?? [];
  if (binds.length === 0 || isPerNode(service)) return [];
  return (view.of(STACK_RECORDS).get(stackOf(service) ?? "")?.paths ?? []).filter(
    (path) => isNodeData(path) && binds.some(({ source }) => isWithin(path.nodePath, source)),
  );
}

/** The node of each user of a stack's path: those that are recorded, and those of the live tasks that `counts`. */
export function usersOfPath(
  view: StoreView,
  stack: string,
  path: StackPath,
  counts: (task: TaskRecord) => boolean = () => true,
): Record<string, string> {
  const live = view
    .services()
    .filter((service) => stackOf(service) === stack && !policyOf(service.spec).data.isCache)
    .flatMap((service) =>
      view
        .recordsOfService(service.id)
        .filter((task) => isLive(task) && occupiesNode(task) && counts(task))
        .filter((task) => nodePathsOf(view, service, task.spec).some((each) => each.path === path.path))
        .map((task) => [pathUser(service, task), task.nodeId]),
    );
  return { ...Object.fromEntries(live), ...path.users };
}

/** The name under which a path remembers a task. All one-off tasks have the same. */
export function pathUser(service: Service, task: TaskRecord): string {
  return factsIn(service.spec.labels).runOf === undefined ? userName(service, task) : "creel.run";
}

/** The actions that tie the users of a node's folder to another node, which has got its data. */
export function retieNodePath(view: StoreView, nodePath: string, from: string, to: string): Action[] {
  const moved = (id: string) => (id === from ? to : id);
  const concerns = (path: StackPath) =>
    from !== to &&
    isNodeData(path) &&
    isWithin(path.nodePath, nodePath) &&
    [...path.nodeIds, ...Object.values(path.users)].includes(from);
  const retied = (path: StackPath): StackPath => ({
    ...path,
    nodeIds: [...new Set(path.nodeIds.map(moved))],
    users: Object.fromEntries(Object.entries(path.users).map(([user, id]) => [user, moved(id)])),
  });
  return view
    .of(STACK_RECORDS)
    .list()
    .filter(({ paths }) => paths.some(concerns))
    .map((record) => ({
      ...record,
      paths: record.paths.map((path) => (concerns(path) ? retied(path) : path)),
    }))
    .map((record) => write([STACK_RECORDS.put(record, record.meta?.version)]));
}
