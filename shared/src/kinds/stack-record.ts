import type { Node } from "../gen/creel/cluster/v1/objects.ts";
import { PathKind, type StackPath, StackRecord } from "../gen/creel/cluster/v1/stack_records.ts";
import { deploymentsOf } from "./deployment.ts";
import { defineKind, type Kind, type Objects, type Stored } from "./kind.ts";

/** What the cluster remembers of each stack that `creel up` has deployed, by its name. */
export const STACK_RECORDS = defineKind("stack-record", StackRecord);

interface View {
  of<T extends Stored>(kind: Kind<T>): Objects<T>;
  nodes(): Node[];
}

/** Whether the path is data in a folder or file of nodes, and not in a volume. */
export function isNodeData({ kind, nodePath }: StackPath): boolean {
  return kind === PathKind.PATH_KIND_DATA && nodePath !== "";
}

/** A stack's record. Of a stack that was removed, only the data that is still there counts; undefined if there is none. */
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
