import { invalid } from "@creel/shared/errors";
import { withDefaultTag } from "@creel/shared/image-reference";
import {
  anonymousTarget,
  deployedAnonymousVolume,
  nameAnonymousVolumes,
  unusedAnonymousVolumes,
} from "../../../compose/convert/anonymous-volumes.ts";
import { Values } from "../../../compose/convert/bind-mounts.ts";
import { type DeployedService, deployBody, deployedServices } from "../../../compose/convert/deployment.ts";
import { clusterName, imageName } from "../../../compose/convert/names.ts";
import { takePreStartJobs } from "../../../compose/convert/pre-start.ts";
import type { StackServiceSpec } from "../../../compose/convert/specs.ts";
import { stackSpecs } from "../../../compose/convert/stack.ts";
import { shareVolumes } from "../../../compose/convert/volumes-from.ts";
import { volumesSource } from "../../../compose/dependencies.ts";
import type { LoadedStack } from "../../../compose/load.ts";
import { Credentials } from "../../../config/credentials.ts";
import type { Context } from "../../../context.ts";
import { dropHostAccess } from "../host-access.ts";
import { checkEnvironmentIsolation } from "../isolation.ts";
import { undeclaredPorts } from "../losses.ts";
import type { PreparedDeployment } from "../prepared.ts";
import { keepProxiedAddresses } from "./addresses.ts";
import type { Images } from "./build.ts";
import { type BuiltImage, findBuiltImage } from "./compose-builds.ts";
import type { Inspection } from "./inspect.ts";
import type { Selection } from "./load.ts";
import type { UpOptions } from "./options.ts";

type Options = Pick<UpOptions, "withRegistryAuth" | "isLikeDocker" | "resolveImage">;

/** Converts the selected services to the specs of a deployment, with their images, paths and volumes. */
export async function convert(
  context: Context,
  selection: Selection,
  cluster: Inspection,
  images: Images,
  o: Options = {},
): Promise<PreparedDeployment> {
  const { name, stack, keys } = selection;
  const { objects, paths, resolvedPaths, foreign } = cluster;
  await shareImageVolumes(selection, cluster, images);
  if (o.withRegistryAuth) shareCredentials(context, stack);

  const preserveAnonymousVolumes = (spec: StackServiceSpec, key: string): void => {
    const deployed = paths.mountsOf(key);
    const alreadyPreserves = deployed.some(({ Target }) => deployedAnonymousVolume(deployed, Target ?? ""));
    if (alreadyPreserves || !o.isLikeDocker)
      nameAnonymousVolumes(spec, { stack: name, key }, images.ofServices.get(key)?.volumes, deployed);
  };
  const specs = stackSpecs(name, stack);
  const values = new Values(name);
  const declared = deployedServices(
    specs,
    stack,
    keys,
    resolvedPaths,
    values,
    foreign,
    preserveAnonymousVolumes,
  );
  // A migration publishes only what Docker has published.
  if (!cluster.takeover)
    for (const each of declared) each.UndeclaredPorts = undeclaredPorts(context, stack, each.key);
  if (!o.isLikeDocker) keepProxiedAddresses(name, stack, declared);
  const services = await withImagesAndHooks(selection, declared, images);
  if (o.resolveImage !== "never" && !o.isLikeDocker)
    requireKnownVolumes(selection, cluster, images, declared);
  await pinMountedImages(selection, cluster, services, images);
  await dropHostAccess(context, services);
  const body = {
    ...deployBody(specs, services, values, keys.length < specs.services.length),
    ValuesFrom: stack.valuesFrom,
  };
  // Do not upload chunks that the managers already have.
  for (const id of paths.Memory.Sent.flatMap(({ Parts }) => Parts)) values.delete(id);
  const used = { services, resolvedPaths: [...resolvedPaths.values()], objects };
  await checkEnvironmentIsolation(context, stack, used);
  return {
    ...used,
    body,
    values,
    memory: paths.Memory,
    lookups: images.lookups,
    withheld: images.choice.withheld,
  };
}

/** `volumes_from` and `pre_start` also share the `VOLUME` paths of images, even of services that are not selected. */
async function shareImageVolumes(
  { name, stack: { model } }: Selection,
  { paths, takeover }: Inspection,
  { ofServices, lookups }: Images,
): Promise<void> {
  const services = Object.entries(model.services);
  if (!services.some(([, { volumes_from, pre_start }]) => volumes_from?.length || pre_start?.length)) return;
  const volumesOf = async (key: string, image: string | undefined): Promise<string[]> => {
    const known = takeover?.images.get(key) ?? ofServices.get(key)?.volumes;
    const found = known
      ? { volumes: known }
      : await lookups.resolve(withDefaultTag(imageName(name, key, image)));
    if ("volumes" in found) return found.volumes;
    return paths.mountsOf(key).flatMap((mount) => anonymousTarget(name, key, mount) ?? []);
  };
  const volumes = new Map(
    await Promise.all(services.map(async ([key, { image }]) => [key, await volumesOf(key, image)] as const)),
  );
  shareVolumes(
    model,
    (key) => volumes.get(key) ?? [],
    (key, target) => deployedAnonymousVolume(paths.mountsOf(key), target),
  );
}

/** A deployed service keeps its volumes if its image's are unknown. Another one must not start without data that may be in them. */
function requireKnownVolumes(
  { name, stack: { model } }: Selection,
  { objects, paths }: Inspection,
  { ofServices }: Images,
  declared: DeployedService[],
): void {
  const mounts = [
    ...paths.mountsOf(),
    ...declared.flatMap(({ Spec }) => Spec.TaskTemplate.ContainerSpec.Mounts ?? []),
  ];
  const sources = [
    ...mounts.map(({ Source }) => Source ?? ""),
    ...paths.Memory.Paths.map(({ Volume }) => Volume ?? ""),
  ];
  const [unused] = unusedAnonymousVolumes(paths.Volumes, sources);
  const shared = Object.entries(model.services).flatMap(([key, { volumes_from = [], pre_start }]) => [
    ...volumes_from.map((entry) => volumesSource(entry, model.services).service),
    pre_start?.length && key,
  ]);
  for (const [key, { image, volumes }] of ofServices) {
    if (volumes || objects.services.some(({ Spec }) => Spec.Name === clusterName(name, key))) continue;
    if (unused || shared.includes(key))
      throw invalid(
        `${key}: the VOLUME paths of ${image} are unknown, and ${unused ? `volume ${unused} may have their data` : "other containers share them"}: try again when the image can be resolved, or deploy without them with creel up --resolve-image never`,
      );
  }
}

/** Sets the images of the services, and adds the jobs of their `pre_start` hooks. */
async function withImagesAndHooks(
  { name, stack: { model } }: Selection,
  declared: DeployedService[],
  { ofServices, built, lookups, choice }: Images,
): Promise<DeployedService[]> {
  const nameOfImage = (key: string): string =>
    withDefaultTag(imageName(name, key, model.services[key]?.image));
  const ownImages = Object.keys(model.services)
    .filter((key) => model.services[key]?.build)
    .map(nameOfImage);
  const setImage = (service: DeployedService, image: string, build: BuiltImage | undefined): void => {
    service.Spec.TaskTemplate.ContainerSpec.Image = image;
    service.ImageID = build?.id;
    service.OwnImage = ownImages.includes(nameOfImage(service.key)) || undefined;
    service.BuildInputs = build?.inputs;
    service.RegistryAuth = lookups.loginFor(image);
  };
  for (const service of declared)
    setImage(service, ofServices.get(service.key)!.image, built.get(service.key));
  const services = [...declared];
  for (const { ownImage, ...job } of declared.flatMap((each) => takePreStartJobs(each, model, name))) {
    services.push(job);
    if (!ownImage) continue;
    const builtImage = findBuiltImage(ownImage, built, name, model);
    setImage(
      job,
      builtImage
        ? withDefaultTag(ownImage)
        : await choice.pin(job.Spec.Name, ownImage, model.services[job.key]),
      builtImage,
    );
  }
  return services;
}

async function pinMountedImages(
  { name, stack: { model } }: Selection,
  { paths }: Inspection,
  services: DeployedService[],
  { built, lookups, choice }: Images,
): Promise<void> {
  for (const { key, Spec } of services)
    for (const mount of Spec.TaskTemplate.ContainerSpec.Mounts ?? []) {
      if (mount.Type !== "image" || !mount.Source) continue;
      const image = findBuiltImage(mount.Source, built, name, model)
        ? await lookups.pinBuilt(mount.Source)
        : await choice.pin(Spec.Name, mount.Source, model.services[key]);
      // a tag that was not resolved keeps its digest
      mount.Source =
        paths.mountsOf(key).find(({ Source }) => Source?.startsWith(`${image}@`))?.Source ?? image;
    }
}

/** Mounts the user's registry credentials into services with `use_api_socket`, at the same path as docker compose. */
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
