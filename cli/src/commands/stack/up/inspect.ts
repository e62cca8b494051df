import type { StackPaths } from "@creel/shared/api/stacks";
import { invalid } from "@creel/shared/errors";
import { tooOldError } from "@creel/shared/version";
import { clusterName } from "../../../compose/convert/names.ts";
import { stackSpecs } from "../../../compose/convert/stack.ts";
import { joinedBy } from "../../../compose/dependencies.ts";
import { checkExternal, type StackObjects } from "../../../compose/existing.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import type { ClusterPaths } from "../../../compose/paths/known.ts";
import { boundPaths, type Mounting } from "../../../compose/paths/mounted.ts";
import { type Place, type PlaceOptions, placePaths } from "../../../compose/paths/places.ts";
import { applyScale } from "../../../compose/scale.ts";
import type { Context } from "../../../context.ts";
import { fetchStackPaths } from "../../../rest/stack-paths.ts";
import { inspectDocker } from "../docker/migrate.ts";
import { placeLikeDocker, type Takeover } from "../docker/takeover.ts";
import { explainNoManager } from "../no-manager.ts";
import { fetchObjects } from "../objects.ts";
import { openPreview } from "../preview.ts";
import { headingOf } from "../summary.ts";
import { promoteCacheLabels } from "./cache-label.ts";
import { clusterPaths } from "./cluster-paths.ts";
import { foreignServices } from "./foreign-services.ts";
import { checkIgnoredKeys } from "./ignored-keys.ts";
import type { Project, Selection } from "./load.ts";
import type { UpOptions } from "./options.ts";
import { prefetch } from "./prefetch.ts";
import { warnOfTraefikLabels } from "./traefik.ts";

/** What the cluster has of a stack. */
export interface Inspection {
  objects: StackObjects;
  paths: ClusterPaths;
  buildNodes?: StackPaths["BuildNodes"];
  /** Where each mounted path goes. */
  places: Map<string, Place>;
  /** The services of other stacks whose namespaces are joined. */
  foreign: Map<string, string>;
  /** With `--from-docker`. */
  takeover: Takeover | undefined;
  /** The line that names the stack and the cluster, if it has not been printed. */
  heading?: string | undefined;
}

/** Reads the cluster, and refuses what cannot be deployed before anything is built. */
export async function inspect(
  context: Context,
  project: Project,
  o: UpOptions,
): Promise<Inspection | "already migrated"> {
  const { name, stack, source, prefetched } = project;
  const early = prefetched?.name === name ? prefetched : prefetch(context, name);
  const paths = await askForPaths(context, name, stack, early.paths);
  const heading = headingOf(name, await early.cluster, source);
  if (o.strict && !paths.SupportsStrict)
    throw invalid("--strict needs Creel 0.6.0 on the managers: run creel cluster upgrade");
  const printsHeading = o.isPlan ? !o.json : !o.quiet && !o.isLikeDocker;
  if (printsHeading) (o.isPlan ? context.print : context.warn)(heading);
  if (!o.isPlan) await openPreview(context, name, stack);

  const takeover = o.fromDocker ? await inspectDocker(context, name, stack, o) : undefined;
  if (o.fromDocker && !takeover) return "already migrated";
  // the option overrides Docker's numbers too
  if (takeover) applyScale(stack.model, o.scale);
  const objects = await (early.objects ?? fetchObjects(context.client, name));
  const inspection = await inspectServices(context, project, { paths, objects, takeover }, o);
  return { ...inspection, heading: printsHeading ? undefined : heading };
}

/** Checks services against what the cluster has, and places their paths. */
export async function inspectServices(
  context: Context,
  { name, stack, keys }: Selection,
  found: { paths: StackPaths; objects: StackObjects; takeover?: Takeover | undefined },
  o: PlaceOptions = {},
): Promise<Inspection> {
  const { objects, takeover } = found;
  // a migration would leave the volumes behind
  if (!takeover) promoteCacheLabels(name, stack.model, objects.services);
  const paths = clusterPaths(name, found.paths, objects.services);
  const place = (cluster: ClusterPaths) => placePaths(name, stack, cluster, { ...o, keys });
  const places = takeover ? placeLikeDocker(takeover, paths, place) : place(paths);
  const names = keys.map((key) => clusterName(name, key));
  // a migration brings the external objects along
  if (!takeover) checkExternal(stackSpecs(name, stack), objects, names);
  warnOfAbsentPartners(context, name, stack, keys, objects);
  const foreign = await foreignServices(context, name, stack);
  await checkIgnoredKeys(context, name, stack, keys, objects);
  // a migration may bring Traefik along, and checks the sites itself
  if (!takeover) await warnOfTraefikLabels(context, stack.model, keys);
  return { objects, paths, places, foreign, takeover, buildNodes: found.paths.BuildNodes };
}

/** What the nodes have of a stack's paths. Throws if a node is too old for a deployment. */
export async function askForPaths(
  context: Context,
  name: string,
  stack: Mounting,
  withoutPaths?: Promise<StackPaths>,
): Promise<StackPaths> {
  const bound = [...boundPaths(stack).keys()];
  const Paths = (bound.length > 0 ? [...bound, stack.folder] : []).filter((path) => path.startsWith("/"));
  const request =
    withoutPaths && Paths.length === 0 ? withoutPaths : fetchStackPaths(context.client, name, Paths);
  const found = await request.catch((error: unknown) => explainNoManager(context, error));
  if (found.Memory.OutdatedNodes.length > 0) throw tooOldError(found.Memory.OutdatedNodes);
  if (!context.environment?.preview) return found;
  // the nodes' copy of the project has production's data, so a preview gets its paths as a deployer does
  return { ...found, Limited: true, Nodes: found.Nodes.map((node) => ({ ...node, Paths: [] })) };
}

/** With `--no-deps`, a service may be deployed without the one in whose namespaces it runs. */
function warnOfAbsentPartners(
  { warn }: Context,
  name: string,
  { model }: LoadedStack,
  keys: string[],
  objects: StackObjects,
): void {
  const isThere = (key: string) =>
    keys.includes(key) || objects.services.some(({ Spec }) => Spec.Name === clusterName(name, key));
  for (const [key, service] of Object.entries(model.services).filter(([each]) => keys.includes(each)))
    for (const [kind, other] of joinedBy(service, model.services).filter(([, each]) => !isThere(each)))
      warn(
        `WARNING: ${key} cannot start until ${other} is deployed, which its ${kind} names: run creel up ${other}`,
      );
}
