import type { Commit } from "@creel/shared/api/stacks";
import { repositoryOf, withDefaultTag } from "@creel/shared/image-reference";
import { clusterName, imageName } from "../../../compose/convert/names.ts";
import type { Context } from "../../../context.ts";
import { ImageLookups } from "../images.ts";
import { workstationOf } from "../workstation.ts";
import { type BuildOptions, type BuiltImage, buildImages } from "./compose-builds.ts";
import type { Inspection } from "./inspect.ts";
import { servicesKeepingImages, servicesKeepingMigratedImages } from "./kept-images.ts";
import type { Project, Selection } from "./load.ts";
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
  const migrated = servicesKeepingMigratedImages(project, cluster, { ...o, promotion });
  if (migrated.length > 0)
    context.warn(
      `Keeping the image from Docker for ${migrated.join(", ")}: to update, change the tag or add --pull always`,
    );
  const keeping = [...servicesKeepingImages(project, o), ...migrated];
  const [commit, images] = await Promise.all([
    promotion?.built.size
      ? promotion.commit
      : (promotion?.commit ?? workstationOf(context).commitOf(stack.folder)),
    resolveImages(context, project, cluster, { ...o, promotion }, keeping),
  ]);
  const kept = keys
    .filter((key) => !promotion && !images.built.has(key))
    .map((key) => ({ key, builtAt: images.lookups.builtAt(images.ofServices.get(key)?.image ?? "") }));
  warnOfStaleImages(context, stack, kept);
  return { ...images, commit };
}

/**
 * Finds an image for each selected service. Services in `keeping` retain their deployed image, unless it is rebuilt or their
 * tag changed.
 */
export async function resolveImages(
  context: Context,
  { name, stack, keys }: Selection,
  { objects, buildNodes, takeover }: Inspection,
  o: BuildOptions,
  keeping: string[] = [],
): Promise<Images> {
  const { services } = stack.model;
  const lookups = new ImageLookups(context, objects.services, o);
  const imageOf = (key: string): string => imageName(name, key, services[key]?.image);
  const buildable = Object.entries(services)
    .flatMap(([key, service]) => (service.build ? [imageOf(key), ...(service.build.tags ?? [])] : []))
    .map(repositoryOf);
  const needed = keys.filter((key) => !takeover?.images.has(key));
  const building =
    o.promotion?.built ??
    lookups.during(buildImages(context, name, stack, needed, lookups, { ...o, buildNodes }));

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
      const kept = keeping.includes(key) ? lookups.deployedImage(clusterName(name, key), tag) : undefined;
      // Caches the image's volumes for `volumesOf` below.
      if (kept) await lookups.resolve(kept, "never");
      const image =
        kept ?? (await lookups.pin(clusterName(name, key), imageOf(key), services[key]?.pull_policy));
      return ofServices.set(key, { image, volumes: lookups.volumesOf(image) });
    }),
  );
  // awaited below, so that its error does not interrupt a build's output
  resolving.catch(() => {});
  const built = await building;
  await resolving;
  return { ofServices, built, lookups };
}
