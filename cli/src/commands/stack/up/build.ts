import type { Commit } from "@creel/shared/api/stacks";
import { repositoryOf, withDefaultTag } from "@creel/shared/image-reference";
import { clusterName, imageName } from "../../../compose/convert/names.ts";
import type { Context } from "../../../context.ts";
import { ImageLookups } from "../images.ts";
import { workstationOf } from "../workstation.ts";
import { type BuildOptions, type BuiltImage, buildImages, otherBuilders } from "./compose-builds.ts";
import { ImageChoice, type Request } from "./image-choice.ts";
import type { Inspection } from "./inspect.ts";
import type { Project } from "./load.ts";
import type { UpOptions } from "./options.ts";
import { promote } from "./promote.ts";
import { warnOfStaleImages } from "./stale-images.ts";

/** The images of a deployment. */
export interface Images {
  /** By service key: the image for the spec, and its `VOLUME` paths if known. */
  ofServices: Map<string, { image: string; volumes: string[] | undefined }>;
  /** By service key. */
  built: Map<string, BuiltImage>;
  lookups: ImageLookups;
  choice: ImageChoice;
}

/** Images and the commit they were built from. */
export type Release = Images & { commit: Commit | undefined };

/** The build stage of `up`: builds, promotes or resolves each service's image. */
export async function build(
  context: Context,
  project: Project,
  cluster: Inspection,
  o: UpOptions,
): Promise<Release> {
  const { stack, keys } = project;
  const promotion =
    o.from === undefined ? undefined : await promote(context, stack, keys, { ...o, from: o.from });
  const [commit, images] = await Promise.all([
    promotion?.built.size
      ? promotion.commit
      : (promotion?.commit ?? workstationOf(context).commitOf(stack.folder)),
    resolveImages(context, project, cluster, { ...o, promotion }),
  ]);
  const kept = keys
    .filter((key) => !promotion && !images.built.has(key))
    .map((key) => ({ key, builtAt: images.lookups.builtAt(images.ofServices.get(key)?.image ?? "") }));
  warnOfStaleImages(context, stack, kept);
  return { ...images, commit };
}

/** Finds an image for each selected service. */
export async function resolveImages(
  context: Context,
  request: Request,
  cluster: Inspection,
  o: BuildOptions,
): Promise<Images> {
  const { name, stack, keys } = request;
  const { objects, buildNodes, takeover } = cluster;
  const { services } = stack.model;
  const lookups = new ImageLookups(context, objects.services, o);
  const choice = new ImageChoice(request, cluster, lookups, o);
  const imageOf = (key: string): string => imageName(name, key, services[key]?.image);
  const buildable = Object.entries(services)
    .flatMap(([key, service]) => (service.build ? [imageOf(key), ...(service.build.tags ?? [])] : []))
    .map(repositoryOf);
  const needed = keys.filter((key) => !takeover?.images.has(key));
  const builders = otherBuilders(name, stack.model, needed).filter((key) => !takeover?.images.has(key));
  const building =
    o.promotion?.built ??
    lookups.during(
      buildImages(context, name, stack, [...needed, ...builders], lookups, { ...o, buildNodes }),
    );

  const ofServices: Images["ofServices"] = new Map();
  const resolving = Promise.all(
    keys.map(async (key) => {
      const tag = withDefaultTag(imageOf(key));
      if (!needed.includes(key))
        return ofServices.set(key, { image: tag, volumes: takeover?.images.get(key) });
      if (services[key]?.build && !o.promotion) lookups.prefetchBuilt(tag);
      // Registry lookups run concurrently with the builds. Only images that a build may produce wait for them.
      const builtImage =
        o.promotion || buildable.includes(repositoryOf(imageOf(key))) ? (await building).get(key) : undefined;
      if (builtImage)
        return ofServices.set(key, { image: tag, volumes: await lookups.volumesOfBuilt(builtImage.id) });
      const image = await choice.pin(clusterName(name, key), imageOf(key), services[key]);
      return ofServices.set(key, { image, volumes: lookups.volumesOf(image) });
    }),
  );
  // awaited below, so that its error does not interrupt a build's output
  resolving.catch(() => {});
  const built = await building;
  await resolving;
  return { ofServices, built, lookups, choice };
}
