// Mounts for `creel stack run -v`: existing data of the stack, or a read-only copy of local files. Neither the stack's record
// nor the local files change.

import { existsSync } from "node:fs";
import { relative, sep } from "node:path";
import type { ServiceSpec } from "@creel/shared/api/services";
import { invalid } from "@creel/shared/errors";
import { applyResolvedPaths, Values } from "../../compose/convert/bind-mounts.ts";
import { mountsOf } from "../../compose/convert/mounts.ts";
import type { MountSpec, StackServiceSpec } from "../../compose/convert/specs.ts";
import { stackNames } from "../../compose/convert/stack.ts";
import type { LoadedStack } from "../../compose/load.ts";
import type { Mount } from "../../compose/model.ts";
import type { ClusterPaths } from "../../compose/paths/known.ts";
import type { StackMounts } from "../../compose/paths/mounted.ts";
import { type ResolvedPath, resolveBindPaths } from "../../compose/paths/resolve.ts";
import { Problems } from "../../compose/problems.ts";
import { parseShortForm } from "../../compose/read/mounts.ts";
import { Scope } from "../../compose/read/schema.ts";
import type { Context } from "../../context.ts";
import { mountedVolume } from "../../scope/mounted-volume.ts";
import { fetchObjects } from "./objects.ts";
import { clusterPaths } from "./up/cluster-paths.ts";
import { checkMountedFiles } from "./up/file-leaks.ts";
import { queryNodePaths } from "./up/inspect.ts";
import { sendValues } from "./up/values.ts";

/** Adds the `given` mounts to a spec, replacing mounts with the same target. `files` is the loaded project, if available. */
export async function withMounts(
  context: Context,
  { stack, key, files }: { stack: string; key: string; files: LoadedStack | undefined },
  spec: ServiceSpec,
  given: string[],
): Promise<ServiceSpec> {
  const project = parseMounts(key, given, files?.folder);
  const volumes = { ...files?.model.volumes };
  const mounts = project.model.services[key]?.volumes ?? [];
  const paths = await queryNodePaths(context, stack, project);
  for (const { type, source } of mounts) {
    if (type !== "volume" || !source || Object.hasOwn(volumes, source)) continue;
    const own = `${stack}_${source}`;
    const isReadOnly = mounts.every((each) => each.source !== source || each.read_only);
    const scoped =
      context.environment && (await mountedVolume(context.client, context.environment, source, isReadOnly));
    volumes[source] = { external: true, name: scoped ?? (paths.Volumes.includes(own) ? own : source) };
  }
  // No deployment records these paths, so none is created, and constraints must put the task on the node that has them.
  const { services } = await fetchObjects(context.client, stack);
  const cluster = { ...clusterPaths(stack, paths, services), Others: undefined, isOneOff: true };
  const resolvedPaths = resolveRunPaths(stack, project, key, cluster);
  if (files) checkMountedFiles(context, files, resolvedPaths);

  const { ContainerSpec: container, Placement } = spec.TaskTemplate;
  const own = mounts.map((mount) => {
    const place = mount.type === "bind" ? resolvedPaths.get(mount.source ?? "") : undefined;
    if (!place) return mount;
    const isCopy = !place.record.Volume && !place.record.NodePath;
    context.warn(`${place.shown}: ${place.note}${isCopy && !mount.read_only ? READ_ONLY_NOTE : ""}`);
    return isCopy ? { ...mount, read_only: true } : mount;
  });
  const added = {
    Mode: {},
    TaskTemplate: {
      Placement: { Constraints: Placement?.Constraints ?? [] },
      ContainerSpec: {
        Mounts: mountsOf({ volumes: own }, { volumes }, stackNames(stack, { volumes })) as MountSpec[],
      },
    },
  } as StackServiceSpec;
  const values = new Values(stack);
  applyResolvedPaths(added, resolvedPaths, values);
  await sendValues(context, values, 0);

  const { Mounts = [], SentFiles = [] } = added.TaskTemplate.ContainerSpec;
  const targets = [...Mounts, ...SentFiles].map(({ Target }) => trimTrailingSlash(Target));
  const isNotReplaced = ({ Target }: { Target?: string | null }) =>
    !targets.includes(trimTrailingSlash(Target ?? ""));
  const sent = [...(container.SentFiles ?? []).filter(isNotReplaced), ...SentFiles];
  return {
    ...spec,
    TaskTemplate: {
      ...spec.TaskTemplate,
      Placement: { ...Placement, Constraints: added.TaskTemplate.Placement?.Constraints },
      ContainerSpec: {
        ...container,
        Mounts: [
          ...(container.Mounts ?? []).filter(isNotReplaced),
          ...(Mounts as NonNullable<typeof container.Mounts>),
        ],
        SentFiles: sent.length > 0 ? sent : undefined,
      },
    },
  };
}

const READ_ONLY_NOTE =
  "; the mount is read-only because changes are not copied back: for output use a pipe, or a volume and creel volume cp";

const trimTrailingSlash = (target: string): string => target.replace(/(?<=.)\/$/, "");

/** Parses `-v` values into a model with one service. Relative paths are resolved against the working directory. */
function parseMounts(key: string, given: string[], folder = process.cwd()): StackMounts {
  const localPaths = new Map<string, string>();
  const home = process.env.HOME ?? process.env.USERPROFILE;
  const scope = new Scope(new Problems(), { folder: process.cwd(), home, localPaths });
  const volumes = given.map((text): Mount => {
    const mount = parseShortForm(text);
    if (typeof mount === "string") throw invalid(`--volume ${text}: ${mount}`);
    if (mount.type !== "bind" || !mount.source) return mount;
    const source = scope.resolveSource(mount.source);
    // The stack's record stores paths relative to the project directory.
    if (mount.source.startsWith(".")) localPaths.set(source, relative(folder, source).split(sep).join("/"));
    return { ...mount, source };
  });
  return { model: { services: { [key]: { volumes } } }, folder, localPaths, positions: new Map() };
}

/** Locates each bind mount. Existing data is mounted unchanged. No volume is created, because no stack would track it. */
function resolveRunPaths(
  stack: string,
  project: StackMounts,
  key: string,
  cluster: ClusterPaths,
): Map<string, ResolvedPath> {
  const isOnNode = (path: string) => cluster.Nodes.some(({ Paths }) => Paths?.includes(path));
  const volumes = (project.model.services[key]?.volumes ?? []).map((mount) => {
    const { type, source = "" } = mount;
    if (type !== "bind" || isOnNode(source)) return mount;
    if (!project.localPaths.has(source) && existsSync(source)) project.localPaths.set(source, source);
    // A read-only path is uploaded as a copy, unless the stack already stores it as data.
    return { ...mount, read_only: true };
  });
  const resolvedPaths = resolveBindPaths(
    stack,
    { ...project, model: { services: { [key]: { volumes } } } },
    cluster,
  );
  for (const [path, place] of resolvedPaths) {
    const { Volume } = place.record;
    if (!Volume) continue;
    if (cluster.Volumes.includes(Volume))
      resolvedPaths.set(path, { ...place, files: [], note: `using the stack's data in volume ${Volume}` });
    else if (place.users.length === 0) resolvedPaths.delete(path);
    else
      throw invalid(
        `--volume: ${place.shown} does not exist locally or on a node, and the stack has no data at that path`,
      );
  }
  return resolvedPaths;
}
