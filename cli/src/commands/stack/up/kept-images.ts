import { withDefaultTag } from "@creel/shared/image-reference";
import { roleOf } from "../../../compose/convert/jobs.ts";
import { clusterName, imageName } from "../../../compose/convert/names.ts";
import { IMAGE } from "../../../compose/convert/specs.ts";
import type { ImageOptions } from "../images.ts";
import type { Inspection } from "./inspect.ts";
import type { Project } from "./load.ts";

/**
 * The services that are deployed only as dependencies of the `named` ones, and whose tags are therefore not resolved again.
 * Excludes jobs, such as migrations, and services that share a named service's image: those are released together with it.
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

/**
 * The services that keep the image migrated from Docker. Compose does not pull an image it already has, so a database's tag may
 * now point to a version that cannot read its data.
 */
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
