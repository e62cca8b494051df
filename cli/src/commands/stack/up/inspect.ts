import { hostname } from "node:os";
import type { StackPaths } from "@creel/shared/api/stacks";
import { clusterName } from "../../../compose/convert/names.ts";
import { stackSpecs } from "../../../compose/convert/stack.ts";
import { joinedBy } from "../../../compose/dependencies.ts";
import { checkExternal, type StackObjects } from "../../../compose/existing.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { ClusterPaths } from "../../../compose/paths/known.ts";
import { boundPaths, projectPaths, type StackMounts } from "../../../compose/paths/mounted.ts";
import {
  type ResolvedPath,
  type ResolvePathsOptions,
  resolveBindPaths,
} from "../../../compose/paths/resolve.ts";
import { applyScale } from "../../../compose/scale.ts";
import type { Context } from "../../../context.ts";
import { fetchStackPaths } from "../../../rest/stack-paths.ts";
import { inspectDocker } from "../docker/migrate.ts";
import { resolveLikeDocker, type Takeover } from "../docker/takeover.ts";
import { explainNoManager } from "../no-manager.ts";
import { fetchObjects } from "../objects.ts";
import { openPreview } from "../preview.ts";
import { headingOf } from "../summary.ts";
import { promoteCacheLabels } from "./cache-label.ts";
import { clusterPaths } from "./cluster-paths.ts";
import { checkDeployedFiles } from "./file-leaks.ts";
import { foreignServices } from "./foreign-services.ts";
import { checkIgnoredKeys } from "./ignored-keys.ts";
import type { Project, Selection } from "./load.ts";
import { recordOrCheckGitTrees } from "./mounted-code.ts";
import type { UpOptions } from "./options.ts";
import { refuseOverriddenValues } from "./overridden-values.ts";
import { prefetch } from "./prefetch.ts";
import { warnOfTraefikLabels } from "./traefik.ts";

/** The cluster's current state of a stack. */
export interface Inspection {
  objects: StackObjects;
  paths: ClusterPaths;
  buildNodes: StackPaths["BuildNodes"];
  /** Where each bind mount will be stored. */
  resolvedPaths: Map<string, ResolvedPath>;
  /** The services of other stacks whose namespaces are joined. */
  foreign: Map<string, string>;
  /** With `--from-docker`. */
  takeover: Takeover | undefined;
  /** The line that names the stack and the cluster, if it has not been printed. */
  heading?: string | undefined;
}

/** The inspect stage of `up`: reads the cluster's state and rejects an invalid deployment before anything is built. */
export async function inspect(
  context: Context,
  project: Project,
  o: UpOptions,
): Promise<Inspection | "already migrated"> {
  const { name, stack, source, prefetched } = project;
  const requests = prefetched?.name === name ? prefetched : prefetch(context, name);
  const paths = await queryNodePaths(context, name, stack, requests.paths);
  const heading = headingOf(name, await requests.cluster, source);
  const printsHeading = o.isPlan ? !o.json : !o.quiet && !o.isLikeDocker;
  if (printsHeading) (o.isPlan ? context.print : context.warn)(heading);
  if (!o.isPlan) await openPreview(context, name, stack);

  const takeover = o.fromDocker ? await inspectDocker(context, name, stack, o) : undefined;
  if (o.fromDocker && !takeover) return "already migrated";
  // `--scale` also overrides the replica counts taken from Docker.
  if (takeover) applyScale(stack.model, o.scale);
  const objects = await (requests.objects ?? fetchObjects(context.client, name));
  const inspection = await inspectServices(context, project, { paths, objects, takeover }, o);
  recordOrCheckGitTrees(context, project, inspection);
  return { ...inspection, heading: printsHeading ? undefined : heading };
}

/** Validates the selected services against the cluster's state, and decides where their bind mounts are stored. */
export async function inspectServices(
  context: Context,
  selection: Selection,
  found: { paths: StackPaths; objects: StackObjects; takeover?: Takeover | undefined },
  o: ResolvePathsOptions = {},
): Promise<Inspection> {
  const { name, stack, keys } = selection;
  const { objects, takeover } = found;
  refuseOverriddenValues(selection, objects);
  // A migration would not copy volumes that are labelled as caches.
  if (!takeover) promoteCacheLabels(name, stack.model, objects.services);
  const paths = clusterPaths(name, found.paths, objects.services);
  const place = (cluster: ClusterPaths) => resolveBindPaths(name, stack, cluster, { ...o, keys });
  const resolvedPaths = takeover ? resolveLikeDocker(takeover, paths, place) : place(paths);
  checkDeployedFiles(context, stack, resolvedPaths);
  const names = keys.map((key) => clusterName(name, key));
  // A migration creates the external objects itself.
  if (!takeover) checkExternal(stackSpecs(name, stack), objects, names);
  warnOfMissingNamespaceOwners(context, name, stack, keys, objects);
  const foreign = await foreignServices(context, name, stack);
  await checkIgnoredKeys(context, name, stack, keys, objects);
  // A migration may include Traefik, and checks the sites itself.
  if (!takeover) await warnOfTraefikLabels(context, stack.model, keys);
  return { objects, paths, resolvedPaths, foreign, takeover, buildNodes: found.paths.BuildNodes };
}

/** Queries which of the stack's bind mount paths exist on the nodes. `Others` keeps only this project's stacks. Throws if the manager is too old. */
export async function queryNodePaths(
  context: Context,
  name: string,
  stack: StackMounts,
  withoutPaths?: Promise<StackPaths>,
): Promise<StackPaths> {
  const bound = [...boundPaths(stack).keys()];
  const Paths = (bound.length > 0 ? [...bound, ...projectPaths(stack)] : []).filter((path) =>
    path.startsWith("/"),
  );
  const request =
    withoutPaths && Paths.length === 0 ? withoutPaths : fetchStackPaths(context.client, name, Paths);
  const found = await request.catch((error: unknown) => explainNoManager(context, error));
  const { project, preview, shared = [] } = context.environment ?? {};
  const Others = found.Others?.filter(
    ({ Project, Folders }) =>
      (project && Project === project) || Folders?.includes(`${hostname()}:${stack.folder}`),
  ).map(({ Created }) => ({ Created: Created.filter((path) => !shared.includes(path)) }));
  if (!preview) return { ...found, Others };
  // The project directory on the nodes holds production data, so a preview is restricted like the deployer role.
  return { ...found, Others, Limited: true, Nodes: found.Nodes.map((node) => ({ ...node, Paths: [] })) };
}

/** With `--no-deps`, a service may be deployed without the service whose namespaces it joins. */
function warnOfMissingNamespaceOwners(
  { warn }: Context,
  name: string,
  { model }: LoadedStack,
  keys: string[],
  objects: StackObjects,
): void {
  const isAvailable = (key: string) =>
    keys.includes(key) || objects.services.some(({ Spec }) => Spec.Name === clusterName(name, key));
  for (const [key, service] of Object.entries(model.services).filter(([each]) => keys.includes(each)))
    for (const [kind, other] of joinedBy(service, model.services).filter(([, each]) => !isAvailable(each)))
      warn(
        `WARNING: ${key} cannot start until ${other} is deployed, because its ${kind} refers to it: run creel up ${other}`,
      );
}
