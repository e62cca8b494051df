// Which of a stack's volumes `down -v` keeps: those of mounted paths, and those that the stack no longer declares.
//
// | a volume with the stack's label is                                | orphaned |
// |-------------------------------------------------------------------|----------|
// | declared by the files, also by template                           | no       |
// | mounted by a service of the last deployment, also by template     | no       |
// | anonymous or for a mounted path, and in use                       | no       |
// | in use, and the client has no files                               | no       |
// | anything else                                                     | yes      |
//
// "In use" means by any of the stack's services, or by its last deployment.
import { deployedServices } from "@creel/shared/kinds/deployment";
import { previewOf } from "@creel/shared/kinds/previews";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { usesOf } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import { PATH_LABEL } from "@creel/shared/volume-mounts";
import type { ClusterView } from "../backend/backend.ts";
import { volumePattern } from "./volume-pattern.ts";

/** Bounds the work for a request. Volumes of further templates count as orphaned, and are retained. */
const MAX_PATTERNS = 200;

/** Those of the stack's `volumes` that are orphaned. `inFiles`: what its compose files declare, if the client has them. */
export function orphanedVolumes(
  view: ClusterView,
  stack: string,
  volumes: string[],
  inFiles: string[] | undefined,
): string[] {
  const record = view.of(STACK_RECORDS).get(stack);
  const generated = new Set([
    ...(record?.paths ?? []).map(({ volume }) => volume),
    ...view.nodes().flatMap(({ description }) => description?.volumeFacts?.anonymous ?? []),
  ]);
  const deployed = new Set(deployedServices(view, stack).map(({ spec }) => spec.name));
  const hasLeftFiles = (service: string): boolean => !!inFiles && deployed.size > 0 && !deployed.has(service);
  const mounted = view
    .services()
    .filter(({ spec }) => spec.labels[STACK_LABEL] === stack)
    .flatMap(({ spec }) =>
      usesOf(view, spec).filter(({ name }) => !hasLeftFiles(spec.name) || generated.has(name)),
    )
    .flatMap(({ kind, name }) => (kind === "volume" ? name : []));
  const lastUsed = (record?.volumes ?? []).filter((name) => !inFiles || generated.has(name));
  const declared = new Set([...(inFiles ?? []), ...mounted, ...lastUsed]);
  const patterns = [...declared]
    .filter((name) => name.includes("{{"))
    .slice(0, MAX_PATTERNS)
    .flatMap((name) => volumePattern(view, name) ?? []);
  return [...new Set(volumes)].filter(
    (name) => !declared.has(name) && !patterns.some((pattern) => pattern.test(name)),
  );
}

/** The mounted paths by the volumes that store them. Compose never deletes a bind mount. A preview's are disposable. */
export function volumesOfPaths(view: ClusterView, stack: string): Map<string, string> {
  if (previewOf(view, stack)) return new Map();
  const mounted = view
    .services()
    .flatMap(({ spec }) => (spec.labels[STACK_LABEL] === stack ? spec.task.container.mounts : []))
    .map(({ source, volumeLabels }) => ({ volume: source, path: volumeLabels[PATH_LABEL] }));
  // several paths may be in one volume, whose own is the shortest
  const recorded =
    view
      .of(STACK_RECORDS)
      .get(stack)
      ?.paths.toSorted((a, b) => b.path.length - a.path.length) ?? [];
  return new Map(
    [...recorded, ...mounted].flatMap(({ volume, path }) => (volume && path ? [[volume, path]] : [])),
  );
}
