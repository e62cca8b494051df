import { createHash } from "node:crypto";
import { posix } from "node:path";
import type { SentFiles } from "@creel/shared/api/task-options";
import { isSystemPath } from "@creel/shared/mount-kinds";
import { STACK_LABEL } from "@creel/shared/stack";
import { PATH_LABEL } from "@creel/shared/volume-mounts";
import { chunksOf } from "../paths/chunks.ts";
import { pathWithin } from "../paths/local.ts";
import type { ResolvedPath } from "../paths/resolve.ts";
import type { MountSpec, StackServiceSpec } from "./specs.ts";

/** The content-addressed blobs (secrets, configs, file chunks) that are uploaded with a deployment, by id. */
export class Values extends Map<string, Buffer> {
  readonly stack: string;

  constructor(stack: string) {
    super();
    this.stack = stack;
  }

  /** Returns the id that the managers give the data. */
  add(data: Buffer): string {
    const id = `${this.stack}/${createHash("sha256").update(data).digest("hex")}`;
    this.set(id, data);
    return id;
  }

  /** Splits data into chunks, adds them, and returns their ids. */
  addParts(data: Buffer): string[] {
    return chunksOf(data).map((chunk) => this.add(chunk));
  }
}

/** Rewrites a service's bind mounts to their resolved sources: node paths with constraints, volumes, or uploaded files. */
export function applyResolvedPaths(
  spec: StackServiceSpec,
  resolvedPaths: ReadonlyMap<string, ResolvedPath>,
  values: Values,
): void {
  const { ContainerSpec: container, Placement: placement = {} } = spec.TaskTemplate;
  if (!container.Mounts) return;
  const all = withNestedMounts(container.Mounts, resolvedPaths);
  const mounts: MountSpec[] = [];
  const sent: SentFiles[] = [];
  const isPerNode = "Global" in spec.Mode || "GlobalJob" in spec.Mode;
  for (const mount of all) {
    const { Target, ReadOnly = false } = mount;
    const resolved = resolvedPathOf(mount, resolvedPaths);
    if (!resolved) {
      mounts.push(mount);
      continue;
    }
    const { NodePath, Volume, Subpath } = resolved.record;
    if (NodePath) {
      const created = resolved.isCreated && {
        BindOptions: { ...(mount.BindOptions as object), CreateMountpoint: true },
      };
      mounts.push({ ...mount, Source: NodePath, ...created });
      if (resolved.constraints.length > 0 && !isPerNode)
        placement.Constraints = [...new Set([...(placement.Constraints ?? []), ...resolved.constraints])];
      continue;
    }
    const Labels = { [STACK_LABEL]: values.stack, [PATH_LABEL]: resolved.root };
    const VolumeOptions = { Labels, ...(Subpath && { NoCopy: true, Subpath }) };
    if (Volume)
      mounts.push({ Type: "volume", Source: Volume, Target, ...(ReadOnly && { ReadOnly }), VolumeOptions });
    const Parts = Array.isArray(resolved.files) ? resolved.files : values.addParts(resolved.files);
    const needsMountPoints = ReadOnly && all.some((other) => other.Target.startsWith(`${Target}/`));
    if (Parts.length > 0 || needsMountPoints || resolved.isCreated)
      sent.push({ Source: resolved.root, Target, Parts, ReadOnly });
  }
  container.Mounts = mounts;
  if (sent.length > 0) container.SentFiles = sent;
}

function resolvedPathOf(
  { Type, Source = "" }: MountSpec,
  resolvedPaths: ReadonlyMap<string, ResolvedPath>,
): ResolvedPath | undefined {
  return Type === "bind" ? resolvedPaths.get(Source) : undefined;
}

/**
 * Adds mounts for data paths that are nested in a mounted directory but stored separately, so that the service still sees them.
 */
function withNestedMounts(
  mounts: MountSpec[],
  resolvedPaths: ReadonlyMap<string, ResolvedPath>,
): MountSpec[] {
  const all = mounts.map((mount) =>
    (resolvedPathOf(mount, resolvedPaths)?.kind ?? "nodes") === "nodes"
      ? mount
      : { ...mount, Target: posix.resolve(mount.Target) },
  );
  const parentsFirst = [...resolvedPaths].sort(([a], [b]) => a.length - b.length);
  for (const outer of [...all]) {
    const folder = resolvedPathOf(outer, resolvedPaths);
    if (!folder || (folder.shown.startsWith("/") && isSystemPath(folder.shown))) continue;
    const storages = [{ path: outer.Source ?? "", nodePath: folder.record.NodePath }];
    for (const [path, { record, root, shown }] of parentsFirst) {
      const subpath = pathWithin(outer.Source ?? "", path);
      const isStoredSeparately = root === record.Path && record.Kind !== "configuration";
      if (!subpath || !isStoredSeparately || shown.startsWith("/") !== folder.shown.startsWith("/")) continue;
      // The innermost storage decides: a volume hides the node's directories below its target.
      const enclosing = storages.findLast((each) => pathWithin(each.path, path));
      const isAlreadyVisible =
        enclosing?.nodePath &&
        record.NodePath === posix.join(enclosing.nodePath, pathWithin(enclosing.path, path) ?? "");
      storages.push({ path, nodePath: record.NodePath });
      const Target = posix.join(outer.Target, subpath);
      if (!isAlreadyVisible && !all.some((other) => posix.resolve(other.Target) === Target))
        all.push({ ...outer, Source: path, Target });
    }
  }
  return all;
}
