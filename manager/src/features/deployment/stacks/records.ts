import { isDeepStrictEqual } from "node:util";
import { conflict, invalid } from "@creel/shared";
import { isWithin } from "@creel/shared/data-files";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { PathKind, type StackPath, StackRecord } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import type { Deploy, StackContent } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { isNodeData, recordOf, STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { repositoriesOf } from "@creel/shared/losses";
import { expandedUsesOf } from "@creel/shared/owners";
import { hostPathOf } from "@creel/shared/volume-mounts";
import type { Loop } from "../../../orchestration/loops/mod.ts";
import { usersOfPath } from "../../../state/locations/mod.ts";
import { hasChangesOf, type StoreView } from "../../../state/store/mod.ts";
import { sourceAfter } from "../../base/environments/target.ts";

const MAX_PATHS = 4_000;

/** Merges a deployment's paths and source into the stack's record, in the same write. Throws if that would hide existing data. */
export function recordWrites(request: Deploy, view: StoreView): ObjectWrite[] {
  const { stack, record, resetPaths, content } = request;
  if (!record || !content) return [];
  const mounts = content.services.flatMap(({ spec }) => spec?.task?.container?.mounts ?? []);
  // Record only mounted paths, so that users cannot claim a location that they may not mount.
  const isMounted = ({ volume, nodePath }: StackPath) =>
    (volume === "" || mounts.some(({ type, source }) => type === "volume" && source === volume)) &&
    (nodePath === "" || mounts.some(({ type, source }) => type === "bind" && source === nodePath));
  const known = recordOf(view, stack)?.paths.filter(({ path }) => !resetPaths.includes(path)) ?? [];
  const paths = new Map(known.map((each) => [each.path, each]));
  for (const given of record.paths.filter(isMounted)) {
    const old = paths.get(given.path);
    const same = old && isSamePlace(old, given) ? old : undefined;
    const created = given.created ?? same?.created;
    const createdFrom = created ? (same?.createdFrom ?? record.source?.folder) : undefined;
    const gitTree = (given.gitTree ?? same?.gitTree) || undefined;
    if (!old || old.kind === PathKind.PATH_KIND_CONFIGURATION)
      paths.set(given.path, { ...given, created, createdFrom, gitTree, users: {} });
    else if (same) paths.set(given.path, { ...old, kind: given.kind, gitTree });
    else
      throw conflict(
        `another deployment has just stored ${given.path} in ${old.volume || old.nodePath}: deploy again`,
      );
  }
  if (paths.size > MAX_PATHS) throw invalid(`a stack can have at most ${MAX_PATHS} paths`);
  const stored = view.of(STACK_RECORDS).get(stack);
  const next = StackRecord.fromPartial({
    id: stack,
    paths: [...paths.values()],
    source: sourceAfter(view, request),
    repositories: [...new Set([recordOf(view, stack), record].flatMap(repositoriesOf))],
    removedServices: recordOf(view, stack)?.removedServices,
    ...mountedVolumes(view, stack, content),
  });
  return isDeepStrictEqual(next, stored && StackRecord.fromPartial({ ...stored, meta: undefined }))
    ? []
    : [STACK_RECORDS.put(next, stored?.meta?.version ?? ABSENT)];
}

/** The volumes of the deployed services, and of those that the deployment leaves alone. */
function mountedVolumes(
  view: StoreView,
  stack: string,
  { services }: StackContent,
): Pick<StackRecord, "volumes" | "externalVolumes"> {
  const others = view
    .servicesOfStack(stack)
    .filter((each) => !services.some(({ spec }) => spec.name === each.spec.name));
  const uses = [...services, ...others]
    .flatMap(({ spec }) => expandedUsesOf(view, spec))
    .filter(({ kind }) => kind === "volume");
  const own = new Set(uses.filter(({ declared }) => declared).map(({ name }) => name));
  const volumes = [...new Set(uses.map(({ name }) => name))].sort();
  return { volumes, externalVolumes: volumes.filter((name) => !own.has(name)) };
}

function isSamePlace(a: StackPath, b: StackPath): boolean {
  return a.volume === b.volume && a.subpath === b.subpath && a.nodePath === b.nodePath;
}

/** Records which nodes hold a stack's data directories, and deletes the records of stacks that no longer exist. */
export const stackRecords: Loop = (view, changed) => {
  const hasNewRecords = changed.full || hasChangesOf(changed, STACK_RECORDS);
  const sources = [...changed.tasks.values()]
    .flatMap(({ after }) => after?.spec.container?.mounts ?? [])
    .flatMap((mount) => hostPathOf(mount) ?? []);
  if (!hasNewRecords && sources.length === 0 && changed.nodes.size === 0) return { actions: [] };
  const withUsers = (stack: string, path: StackPath): StackPath =>
    isNodeData(path) && (hasNewRecords || sources.some((source) => isWithin(path.nodePath, source)))
      ? { ...path, users: usersOfPath(view, stack, path, ({ containerId }) => containerId !== "") }
      : path;
  const writes = view.list(STACK_RECORDS).flatMap((record) => {
    const version = record.meta?.version;
    if (!recordOf(view, record.id)) return STACK_RECORDS.remove(record.id, version);
    const paths = record.paths.map((path) => withUsers(record.id, path));
    return isDeepStrictEqual(paths, record.paths) ? [] : STACK_RECORDS.put({ ...record, paths }, version);
  });
  return { actions: writes.map((each) => write([each])) };
};
