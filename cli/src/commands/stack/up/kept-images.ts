import { withDefaultTag } from "@creel/shared/image-reference";
import { roleOf } from "../../../compose/convert/jobs.ts";
import { clusterName, imageName } from "../../../compose/convert/names.ts";
import { IMAGE } from "../../../compose/convert/specs.ts";
import type { ImageOptions } from "../images.ts";
import type { Inspection } from "./inspect.ts";
import type { Project } from "./load.ts";

/**
 * The services that are only deployed as dependencies of the `named` ones, and whose tags are therefore not resolved again.
 * Jobs, such as migrations, and services with the image of a named one belong to its release.
 */
export function servicesKeepingImages(
  { name, stack: { model }, keys, named }: Project,
  o: ImageOptions,
): string[] {
  if (named.length === 0 || o.pull === "always" || o.resolveImage === "always") return [];
  const tagOf = (key: string): string => withDefaultTag(imageName(name, key, model.services[key]?.image));
  const released = new Set(named.map(tagOf));
  return keys.filter(
    (key) =>
      !released.has(tagOf(key)) &&
      roleOf(key, model).kind !== "job" &&
      model.services[key]?.pull_policy !== "always",
  );
}

/** Compose pulls no image that it has, so the tag of a migrated database may by now mean a version that cannot read its data. */
export function servicesKeepingMigratedImages(
  { name, stack: { model }, keys }: Project,
  { paths, objects }: Inspection,
  o: ImageOptions,
): string[] {
  if (o.pull === "always" || o.resolveImage === "always" || o.promotion) return [];
  return keys.filter((key) => {
    const { image, build, pull_policy } = model.services[key] ?? {};
    const deployed = objects.services.find(({ Spec }) => Spec.Name === clusterName(name, key))?.Spec;
    const isMigrated = deployed && paths.Memory.MigratedImages?.includes(deployed.Name);
    return isMigrated && deployed.Labels?.[IMAGE] === image && !build && pull_policy !== "always";
  });
}
