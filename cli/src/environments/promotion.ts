// Chooses each service's image for `creel up --from`.

import type { Service } from "@creel/shared/api/services";
import type { Commit, Deployment } from "@creel/shared/api/stacks";
import { isOpen } from "@creel/shared/canary-texts";
import { invalid } from "@creel/shared/errors";
import { digestOf, repositoryOf, withDefaultTag, withoutDigest } from "@creel/shared/image-reference";
import { clusterName, imageName } from "../compose/convert/names.ts";
import type { Model } from "../compose/model.ts";

/** The images that a deployment promotes from another environment. */
export interface Promotion {
  /** Images that replace builds, by service key. */
  built: Map<string, { id: string; inputs: undefined }>;
  /** Resolves a service's tag to an image with a digest; undefined if the source environment does not run it. */
  pinned(service: string, tag: string): string | undefined;
  /** The commit that the source environment was deployed from. */
  commit: Commit | undefined;
}

/** The environment that images are promoted from. */
export interface PromotionSource {
  name: string;
  stack: string;
  /** The running images, by service name. */
  images: ReadonlyMap<string, string>;
}

/** The promoted images with their digests, by service key. */
export interface PromotedImages {
  /** For services that `creel up` would build. */
  built: Map<string, string>;
  /** For services that use a prebuilt image. */
  named: Map<string, string>;
  /** The services whose builds stand behind the `built` images. */
  builders: Set<string>;
  warnings: string[];
}

/**
 * Leaves out the latest deployments if they are canaries that were rolled back, and the jobs that those have run: such a job keeps
 * the canary's image. The rest is the earlier release.
 */
export function withoutUndoneCanaries(
  history: Deployment[],
  services: Service[],
): { history: Deployment[]; services: Service[] } {
  const [last, ...earlier] = history;
  if (last?.State !== "failed" || last.Canary?.State !== "ended" || earlier.length === 0)
    return { history, services };
  const isLeftChanged = ({ Spec }: Service): boolean =>
    last.Changes.some(({ Kind, Name }) => Kind === "service" && Name === Spec.Name) &&
    last.Steps.some(
      ({ Service, State }) => Service === Spec.Name && State !== "undone" && State !== "skipped",
    );
  const areJobs = services
    .filter(isLeftChanged)
    .every(({ Spec: { Mode } }) => Mode?.ReplicatedJob ?? Mode?.GlobalJob);
  return areJobs
    ? withoutUndoneCanaries(
        earlier,
        services.filter((each) => !isLeftChanged(each)),
      )
    : { history, services };
}

/**
 * Throws if an environment's deployments, newest first, may have left its services at different releases. `before` was the newest
 * before the services were read.
 */
export function checkOneRelease(name: string, history: Deployment[], before: Deployment | undefined): void {
  const [last] = history;
  if (!last) return;
  const again = `deploy it again with creel up -e ${name}`;
  if (last.State === "failed") {
    const good = history.find(({ State }) => State === "completed");
    const rollback = good && !good.Skipped ? `, or run creel stack rollback -e ${name} ${good.Number}` : "";
    throw invalid(
      `deployment ${last.Number} of ${name} has failed, so its services may be of different versions: ${again}${rollback}`,
    );
  }
  if (isOpen(last.Canary))
    throw invalid(
      `deployment ${last.Number} of ${name} is a canary, so two versions run: complete it with creel stack promote -e ${name}, or roll it back`,
    );
  if (before?.State !== "completed" || before.Number !== last.Number)
    throw invalid(`deployment ${last.Number} of ${name} is in progress: try again when it has finished`);
  if (last.Skipped)
    throw invalid(
      `a rollback of ${name} has skipped ${last.Skipped.join(", ")}, so its services are of different versions: ${again}`,
    );
}

/**
 * Chooses the images for the services `keys`. Throws if an image would need a build, or its tag differs from the compose files.
 */
export function chooseImages(
  source: PromotionSource,
  stack: string,
  { services }: Model,
  keys: string[],
): PromotedImages {
  const choice: PromotedImages = { built: new Map(), named: new Map(), builders: new Set(), warnings: [] };
  const runningImage = (key: string) => source.images.get(clusterName(source.stack, key));
  const nameOf = (key: string) => withDefaultTag(imageName(stack, key, services[key]?.image));
  const builders = Object.keys(services).filter((key) => services[key]?.build);
  const buildOf = (key: string) => JSON.stringify([services[key]?.build, services[key]?.platform]);
  const pinned = (key: string, image: string): string => {
    if (digestOf(image)) return image;
    throw invalid(
      `${key} runs ${image} without a digest in ${source.name}, so its nodes may have different images: deploy ${source.name} again`,
    );
  };
  for (const key of keys) {
    const builder = builders.includes(key) ? key : builders.find((each) => nameOf(each) === nameOf(key));
    if (builder !== undefined) {
      // a service that only this environment has takes the image of one with the same build
      const sameBuild = builders.filter((each) => buildOf(each) === buildOf(builder));
      const donor = [key, ...sameBuild].find(runningImage) ?? key;
      const image = runningImage(donor);
      if (!image)
        throw invalid(
          `${source.name} has no image for ${key}, and --from does not build: deploy ${key} there first, or list only the other services`,
        );
      choice.built.set(key, pinned(key, image));
      choice.builders.add(builders.includes(donor) ? donor : builder);
      continue;
    }
    const wanted = nameOf(key);
    const isWanted = (image: string) => image === wanted || withDefaultTag(withoutDigest(image)) === wanted;
    const image = runningImage(key) ?? [...source.images.values()].find(isWanted);
    if (image && isWanted(image)) choice.named.set(key, pinned(key, image));
    else if (image && repositoryOf(image) === repositoryOf(wanted))
      throw invalid(
        `${source.name} runs ${withoutDigest(image)} as ${key}, but the files specify ${wanted}: use the same image, or list the other services with --no-deps`,
      );
    else
      choice.warnings.push(
        `${source.name} does not run ${wanted}, so the image of ${key} is resolved normally instead of promoted`,
      );
  }
  return choice;
}
