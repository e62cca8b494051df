// The directories that Creel has created in a project for a deployer's stack. They replace volumes, and so need no grant.
import { isWithin } from "@creel/shared/data-files";
import type { StackPath } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import type { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { isNodeData, recordOf, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import type { ClusterView } from "../backend/backend.ts";

/** Whether the path is strictly below the directory. */
export function isBelow(directory: string, path: string): boolean {
  return path !== directory && isWithin(directory.replace(/\/$/, ""), path);
}

/**
 * The directories as path grants, with `:ro` if they were only mounted read-only. Excludes those that are
 * nested with another path of the user, since a symlink in the outer one could point anywhere, and those that
 * another stack has too.
 */
export function createdGrants(
  view: ClusterView,
  isOwn: (stack: string) => boolean,
  granted: readonly string[],
): string[] {
  const { own = [], others = [] } = Object.groupBy(view.of(STACK_RECORDS).list(), ({ id }) =>
    isOwn(id) ? "own" : "others",
  );
  const createdFor = ({ id }: { id: string }) =>
    recordOf(view, id)?.paths.filter(({ created }) => created) ?? [];
  const taken = others.flatMap(createdFor).map(({ nodePath }) => nodePath);
  const grants = own
    .flatMap(createdFor)
    .filter((each) => isInProject(each) && !taken.includes(each.nodePath))
    .map((each) => (isNodeData(each) ? each.nodePath : `${each.nodePath}:ro`));
  const canRedirect = (outer: string, inner: string) => !outer.endsWith(":ro") && isBelow(outer, inner);
  return grants.filter(
    (each) =>
      ![...grants, ...granted].some((outer) => canRedirect(outer, each)) &&
      !granted.some((inner) => canRedirect(each, inner)),
  );
}

/** The record's project directory is no evidence, because every deployment replaces it. */
function isInProject({ path, nodePath }: StackPath): boolean {
  const isPlain = !path.split("/").includes("..") && !path.endsWith(":ro");
  return isPlain && path.startsWith("./") && nodePath.endsWith(path.slice(1));
}

/**
 * Prevents a deployer from marking a path as created, and from changing the location or kind of a created
 * path.
 */
export function limitRecord(view: ClusterView, { stack, record }: Deploy): void {
  const stored = recordOf(view, stack)?.paths ?? [];
  for (const given of record?.paths ?? []) {
    const old = stored.find(({ path }) => path === given.path);
    given.created = old?.created && old.nodePath === given.nodePath && old.kind === given.kind;
  }
}
