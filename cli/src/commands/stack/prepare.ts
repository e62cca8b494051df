import { hostname, userInfo } from "node:os";
import type { StackMemory } from "@creel/shared/api/stack-records";
import type { DeployBody, StackPaths } from "@creel/shared/api/stacks";
import { invalid } from "@creel/shared/errors";
import { removeHostAccess } from "@creel/shared/host-access";
import { repositoryOf, withDefaultTag } from "@creel/shared/image-reference";
import { checkExternal, type StackObjects } from "../../compose/changes.ts";
import { handedOnVolume, handOnVolumes } from "../../compose/convert/anonymous-volumes.ts";
import { type DeployedService, deployBody, deployedServices } from "../../compose/convert/deployment.ts";
import { clusterName, imageName } from "../../compose/convert/names.ts";
import { Values } from "../../compose/convert/places.ts";
import { takePreStartJobs } from "../../compose/convert/pre-start.ts";
import type { StackServiceSpec, StackSpecs } from "../../compose/convert/specs.ts";
import { stackSpecs } from "../../compose/convert/stack.ts";
import { shareVolumes } from "../../compose/convert/volumes-from.ts";
import { joinedBy } from "../../compose/dependencies.ts";
import type { LoadedStack } from "../../compose/load.ts";
import { boundPaths, type Mounting } from "../../compose/paths/mounted.ts";
import { type Place, type PlaceOptions, placePaths } from "../../compose/paths/places.ts";
import { Credentials } from "../../config/credentials.ts";
import type { Context } from "../../context.ts";
import { DaemonError, unlessOlderDaemon } from "../../error.ts";
import { registryAuthOf } from "../image/pull.ts";
import { type BuildOptions, type Built, buildImages, builtAs } from "./builds.ts";
import { clusterPaths } from "./cluster-paths.ts";
import { foreignServices } from "./foreign-services.ts";
import { checkIgnoredKeys } from "./ignored-keys.ts";
import { ImageLookups } from "./images.ts";
import { checkNeighbours } from "./neighbours.ts";
import { fetchObjects } from "./objects.ts";
import { warnOfTraefikLabels } from "./traefik.ts";

/** Values up to this size in all are part of the deployment's request. */
const MAX_INLINE_BYTES = 512 << 10;
const PARALLEL_UPLOADS = 4;

/** By the keys of the services whose images come from Docker: their `VOLUME` paths. */
type ImportedImages = ReadonlyMap<string, string[]>;

/** A deployment before it is sent. */
export interface Prepared {
  body: DeployBody;
  services: DeployedService[];
  values: Values;
  places: Place[];
  /** Undefined if the daemon is of release 0.3.0. */
  memory: StackMemory | undefined;
  lookups: ImageLookups;
  objects: StackObjects;
}

/** What the nodes have of a stack's paths; undefined if the managers cannot carry a deployment through. */
export async function askForPaths(
  context: Context,
  name: string,
  stack: Mounting,
): Promise<StackPaths | undefined> {
  const bound = [...boundPaths(stack).keys()];
  const Paths = (bound.length > 0 ? [...bound, stack.folder] : []).filter((path) => path.startsWith("/"));
  const found = await context.client
    .call("POST /creel/stacks/:name/paths", { params: { name }, body: { Paths } })
    .catch(unlessOlderDaemon)
    .catch((error: unknown) => explainNoManager(context, error));
  if (found?.OutdatedManagers.length !== 0) return undefined;
  if (!context.environment?.preview) return found;
  // the nodes' copy of the project has production's data, so a preview gets its paths as a deployer does
  return { ...found, Limited: true, Nodes: found.Nodes.map((node) => ({ ...node, Paths: [] })) };
}

/** Throws the error of a request again, or {@link notAManager} if that is its cause. */
export async function explainNoManager({ client }: Context, error: unknown): Promise<never> {
  const isUnavailable = error instanceof DaemonError && error.status === 503;
  throw isUnavailable && !(await client.call("GET /info")).Swarm.ControlAvailable ? notAManager() : error;
}

/** The error for a daemon that cannot deploy. */
export const notAManager = () =>
  invalid(
    "this node is not a manager: create a cluster with creel swarm init, or connect to a manager with -H",
  );

/** Builds and resolves the images of the services with these keys, and reads the files that they need. Changes no object. */
export async function prepare(
  context: Context,
  name: string,
  stack: LoadedStack,
  keys: string[],
  paths: StackPaths,
  o: BuildOptions & PlaceOptions & { isLikeDocker?: boolean; imported?: ImportedImages },
): Promise<Prepared> {
  const { model } = stack;
  const objects = await fetchObjects(context.client, name);
  const cluster = clusterPaths(name, paths, objects.services);
  const places = placePaths(name, stack, cluster, { ...o, keys });
  // a migration brings the external objects along
  if (!o.imported)
    checkExternal(
      stackSpecs(name, stack),
      objects,
      keys.map((key) => clusterName(name, key)),
    );
  warnOfAbsentPartners(context, name, stack, keys, objects);
  const foreign = await foreignServices(context, name, stack);
  await checkIgnoredKeys(context, name, stack, keys, objects);
  await warnOfTraefikLabels(context, model, keys);

  const lookups = new ImageLookups(context, objects.services, o);
  const imageOf = (key: string) => imageName(name, key, model.services[key]!.image);
  // Registries answer while the images are built. A name that a build may take has to wait for it.
  const mayBeBuilt = Object.entries(model.services)
    .flatMap(([key, { build }]) => (build ? [imageOf(key), ...(build.tags ?? [])] : []))
    .map(repositoryOf);
  const needed = keys.filter((key) => !o.imported?.has(key));
  for (const key of needed)
    if (!mayBeBuilt.includes(repositoryOf(imageOf(key))))
      lookups.lookAhead(imageOf(key), model.services[key]?.pull_policy);
  const built = o.promotion?.built ?? (await buildImages(context, name, stack, needed, lookups, o));
  const images = await Promise.all(
    keys.map((key) =>
      built.has(key) || o.imported?.has(key)
        ? withDefaultTag(imageOf(key))
        : lookups.pin(clusterName(name, key), imageOf(key), model.services[key]?.pull_policy),
    ),
  );
  if (
    Object.values(model.services).some(
      ({ volumes_from, pre_start }) => volumes_from?.length || pre_start?.length,
    )
  ) {
    const volumes = new Map<string, string[]>();
    for (const key of Object.keys(model.services))
      volumes.set(
        key,
        o.imported?.get(key) ?? (await imageVolumes(context, lookups, built.get(key)?.id, imageOf(key))),
      );
    shareVolumes(
      model,
      (key) => volumes.get(key)!,
      (key, target) => handedOnVolume(cluster.mountsOf(key), target),
    );
  }
  const ofImages = await Promise.all(
    keys.map((key, i) =>
      built.has(key)
        ? imageVolumes(context, lookups, built.get(key)?.id, "")
        : (o.imported?.get(key) ?? lookups.volumesOf(images[i]!)),
    ),
  );
  const handOn = (spec: StackServiceSpec, key: string) => {
    const deployed = cluster.mountsOf(key);
    const hasBegun = deployed.some(({ Target }) => handedOnVolume(deployed, Target ?? ""));
    // an older node would start a service that runs already with empty volumes
    const mustWait =
      paths.Memory?.OutdatedNodes.length !== 0 &&
      objects.services.some(({ Spec }) => Spec.Name === spec.Name);
    if (hasBegun || !(mustWait || o.isLikeDocker))
      handOnVolumes(spec, { stack: name, key }, ofImages[keys.indexOf(key)], deployed);
  };

  if (o.withRegistryAuth) shareCredentials(context, stack);
  const specs = stackSpecs(name, stack);
  const values = new Values(name);
  const services = deployedServices(specs, stack, keys, places, values, foreign, handOn);
  const nameOfImage = (key: string): string =>
    withDefaultTag(imageName(name, key, model.services[key]?.image));
  const ownImages = Object.keys(model.services)
    .filter((key) => model.services[key]?.build)
    .map(nameOfImage);
  const setImage = (service: DeployedService, image: string, build: Built | undefined): void => {
    service.Spec.TaskTemplate.ContainerSpec.Image = image;
    service.ImageID = build?.id;
    service.OwnImage = ownImages.includes(nameOfImage(service.key)) || undefined;
    service.BuildInputs = build?.inputs;
    if (o.withRegistryAuth) service.RegistryAuth = registryAuthOf(image);
  };
  for (const [i, service] of services.entries()) setImage(service, images[i]!, built.get(service.key));
  for (const { ownImage, ...job } of services.flatMap((each) => takePreStartJobs(each, model, name))) {
    if (ownImage) {
      const build = builtAs(ownImage, built, name, model);
      setImage(
        job,
        build
          ? withDefaultTag(ownImage)
          : await lookups.pin(job.Spec.Name, ownImage, model.services[job.key]?.pull_policy),
        build,
      );
    }
    services.push(job);
  }
  for (const { key, Spec } of services)
    for (const mount of Spec.TaskTemplate.ContainerSpec.Mounts ?? []) {
      if (mount.Type !== "image" || !mount.Source) continue;
      mount.Source = builtAs(mount.Source, built, name, model)
        ? await lookups.pinBuilt(mount.Source)
        : await lookups.pin(Spec.Name, mount.Source, model.services[key]?.pull_policy);
    }
  await dropHostAccess(context, { services: services.map(({ Spec }) => Spec) });
  const body = {
    ...deployBody(specs, services, values, keys.length < specs.services.length),
    ValuesFrom: stack.valuesFrom,
  };
  // the managers have the chunks of the deployed files
  for (const id of paths.Memory?.Sent.flatMap(({ Parts }) => Parts) ?? []) values.delete(id);
  const used = { services, places: [...places.values()], objects };
  await checkNeighbours(context, stack, used);
  return { ...used, body, values, memory: paths.Memory, lookups };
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

/** Gives the services with `use_api_socket` the user's credentials for registries, where docker compose puts them. */
function shareCredentials({ warn }: Context, { model, contents }: LoadedStack): void {
  const users = Object.values(model.services).filter(({ use_api_socket }) => use_api_socket);
  if (users.length === 0) return;
  const auths = Object.entries(new Credentials().all((error) => warn(error.message))).map(
    ([server, { username = "", password = "", identitytoken }]) => [
      server,
      { auth: Buffer.from(`${username}:${password}`).toString("base64"), identitytoken },
    ],
  );
  const source = "registry-credentials";
  model.secrets[source] = {};
  contents.secrets.set(source, Buffer.from(JSON.stringify({ auths: Object.fromEntries(auths) })));
  for (const service of users) {
    service.secrets = [...(service.secrets ?? []), { source, target: "/run/secrets/docker/config.json" }];
    service.environment = { DOCKER_CONFIG: "/run/secrets/docker", ...service.environment };
  }
}

async function imageVolumes(
  { client }: Context,
  lookups: ImageLookups,
  id: string | undefined,
  image: string,
): Promise<string[]> {
  if (id)
    return Object.keys(
      (await client.call("GET /images/*name/json", { params: { name: id } })).Config.Volumes ?? {},
    );
  const found = await lookups.resolve(withDefaultTag(image));
  return "volumes" in found ? found.volumes : [];
}

/** Ignores options that the cluster does not allow, with a warning. */
export async function dropHostAccess(
  { client, warn }: Context,
  specs: Pick<StackSpecs, "services">,
): Promise<void> {
  const removeFrom = ({ services }: typeof specs) =>
    services.flatMap(({ Name, TaskTemplate }) =>
      removeHostAccess(TaskTemplate.ContainerSpec).map((key) => `${Name}: ${key}`),
    );
  if (removeFrom(structuredClone(specs)).length === 0) return;
  // those who may not read the setting may not use these options, and are told so
  const swarm = await client
    .call("GET /swarm")
    .catch((error: DaemonError) => (error.status === 403 ? undefined : Promise.reject(error)));
  if (!swarm || swarm.Spec.ServiceConfig?.AllowHostAccess) return;
  warn(
    `Ignoring options that give access to the nodes (${removeFrom(specs).join(", ")}): allow them with creel swarm update --host-access=true`,
  );
}

/** Sends the values that do not fit into the deployment's request, and returns the others. */
export async function sendValues(
  { client }: Context,
  values: Values,
  room = MAX_INLINE_BYTES,
): Promise<string[]> {
  const inline: string[] = [];
  const separate: string[] = [];
  for (const data of [...values.values()].sort((a, b) => a.length - b.length)) {
    const Data = data.toString("base64");
    room -= data.length;
    (room >= 0 ? inline : separate).push(Data);
  }
  const upload = (Data: string) =>
    client.call("POST /creel/stacks/:name/values", { params: { name: values.stack }, body: { Data } });
  while (separate.length > 0) await Promise.all(separate.splice(0, PARALLEL_UPLOADS).map(upload));
  return inline;
}

/** Who deploys, for a daemon that does not know. */
export function author(): string {
  try {
    return `${process.env.SUDO_USER || userInfo().username}@${hostname()}`.slice(0, 200);
  } catch {
    // a user without a name, as in some containers
    return hostname();
  }
}
