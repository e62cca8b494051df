import type { Node } from "../gen/creel/cluster/v1/objects.ts";
import { PathKind, type StackPath, StackRecord } from "../gen/creel/cluster/v1/stack_records.ts";
import { deploymentsOf } from "./deployment.ts";
import { defineKind, type Kind, type Objects, type Stored } from "./kind.ts";

/** The record of each stack that `creel up` has deployed, by stack name. */
export const STACK_RECORDS = defineKind("stack-record", StackRecord);

interface View {
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
  nodes(): Node[];
}

/** Whether the path is data in a host directory or file, rather than in a volume. */
export function isNodeData({ kind, nodePath }: StackPath): boolean {
  return kind === PathKind.PATH_KIND_DATA && nodePath !== "";
}

/** The nodes that have a path: those on which tasks have mounted it, or else those that had it when it was recorded. */
export function nodesWithPath({ users, nodeIds }: StackPath): string[] {
  const used = [...new Set(Object.values(users))];
  return used.length > 0 ? used : nodeIds;
}

/** The data directories that nodes have created for a stack. */
export function createdPaths(view: View, stack: string): StackPath[] {
  return recordOf(view, stack)?.paths.filter((path) => path.created && isNodeData(path)) ?? [];
}

/** A stack's record. For a removed stack, it lists only the data that still exists, and is undefined if none does. */
export function recordOf(view: View, stack: string): StackRecord | undefined {
  const record = view.of(STACK_RECORDS).get(stack);
  if (!record || deploymentsOf(view, stack).length > 0) return record;
  const volumes = view.nodes().flatMap(({ description }) => description?.volumes ?? []);
  const paths = record.paths.filter((path) => isNodeData(path) || volumes.includes(path.volume));
  const hasData =
    paths.length > 0 ||
    record.volumes.some((name) => volumes.includes(name)) ||
    view
      .nodes()
      .some(({ description }) => Object.values(description?.volumeFacts?.stacks ?? {}).includes(stack));
  return hasData ? { ...record, paths } : undefined;
}
