import { posix } from "node:path";
import { isCreelError, messageOf, minOf } from "@creel/shared";
import { amd64LevelOf } from "@creel/shared/architecture";
import { Placement, type Platform, type ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { RegistryAuth, ResolveReply } from "@creel/shared/gen/engine/v1/engine.ts";
import { digestOf, fullName, isImageId, withDefaultTag, withoutDigest } from "@creel/shared/image-reference";
import { contentOf, deploymentsOf } from "@creel/shared/kinds/deployment";
import { STACK_LABEL } from "@creel/shared/stack";
import { type ImageContext, type ResolvedImage, resolveImage } from "./image-digest.ts";
import type { Lookup } from "./recent-lookups.ts";

/** The label with a service's image as its stack's file names it. */
const STACK_IMAGE = "com.docker.stack.image";

/** How to resolve a service's image. */
export interface PinOptions {
  auth: RegistryAuth | undefined;
  /** The service's current spec; undefined for a new service. */
  existing: ServiceSpec | undefined;
  /**
   * `changed`: if the request names another image or is forced. `client`: only if it is forced, since the
   * client resolves it otherwise.
   */
  resolve: "always" | "changed" | "client" | "never";
  /** The client's lookup of this image before the request. */
  lookup: Lookup | undefined;
}

/** What the user is told about a service's image. */
export interface PinResult {
  /** The image to which a tag was resolved; undefined if none was resolved. */
  source?: string;
  warnings: string[];
}

/**
 * Adds the tag's current digest to the service's image, so that all tasks run the same version, and restricts
 * the tasks to the image's platforms. If the tag cannot be resolved, a service that had it keeps its digest;
 * otherwise the image remains unpinned.
 */
export async function pinImage(
  context: ImageContext,
  spec: ServiceSpec,
  options: PinOptions,
): Promise<PinResult> {
  const container = spec.task?.container;
  if (!container || container.image === "" || isImageId(container.image)) return { warnings: [] };
  const current = imageOf(options.existing);
  const isUnchanged = container.image === current && options.resolve !== "always";
  const pin = isUnchanged ? keepOrRefresh : digestOf(container.image) ? keepDigest : resolveTag;
  const { resolved, ...result } = await pin(context, spec, options);
  const placement = spec.task.placement ?? Placement.fromPartial({});
  const isSameImage = container.image === current;
  const imagePlatforms = isSameImage
    ? options.existing!.task.placement?.imagePlatforms
    : platformsOf(resolved);
  if (imagePlatforms?.length) spec.task.placement = { ...placement, imagePlatforms };
  if (!resolved || isSameImage) return result;
  return {
    ...result,
    warnings: [...result.warnings, ...(await volumeWarnings(context, spec, options.existing, resolved))],
  };
}

type Pin = (
  context: ImageContext,
  spec: ServiceSpec,
  options: PinOptions,
) => Promise<PinResult & { resolved?: ResolveReply }>;

/**
 * Handles a request that does not change the image. A forced update resolves the tag again, unless the user
 * specified the digest, or the service was rolled back from the resulting image.
 */
const keepOrRefresh: Pin = async (context, spec, options) => {
  const { existing, resolve } = options;
  const image = imageOf(spec);
  spec.imageByTag = existing!.imageByTag;
  spec.rolledBackFrom = existing?.rolledBackFrom;
  const isForced = spec.task.forceUpdate !== existing!.task.forceUpdate;
  const tag = withoutDigest(image);
  if (!isForced || resolve === "never" || tag === image) return { warnings: [] };
  if (spec.imageByTag || isTagOfStack(spec)) {
    const container = spec.task.container;
    container.image = tag;
    const result = await resolveTag(context, spec, { ...options, resolve: "always" });
    const why = container.image !== image && (await imageRejectionReason(context, spec));
    if (!why) return result;
    container.image = image;
    return {
      warnings: [
        `the service keeps its image, because ${tag} points to one that ${why}: to deploy that one, use --image ${tag}`,
      ],
    };
  }
  const now = withDefaultTag(tag) === tag ? await tryResolve(context, tag, options.auth) : undefined;
  if (typeof now !== "object" || now.image.digest === digestOf(image)) return { warnings: [] };
  return {
    warnings: [
      `the service keeps its pinned digest; ${now.source} now: to deploy that one, use --image ${tag}`,
    ],
  };
};

/**
 * Why the service does not run the spec's image, if it was deployed or attempted before, such as "was rolled
 * back".
 */
async function imageRejectionReason(
  { cluster }: ImageContext,
  spec: ServiceSpec,
): Promise<string | undefined> {
  const digest = digestOf(imageOf(spec));
  if (digest === digestOf(spec.rolledBackFrom ?? "")) return "was rolled back";
  const stack = spec.labels[STACK_LABEL];
  if (stack === undefined) return undefined;
  const view = await cluster.view();
  const deployment = deploymentsOf(view, stack).findLast(({ content }) =>
    contentOf(view, content).services.some(
      (each) => each.spec?.name === spec.name && digestOf(imageOf(each.spec)) === digest,
    ),
  );
  if (!deployment) return undefined;
  return `is from deployment ${deployment.number}, which ${deployment.state === "failed" ? "has failed" : "the service does not run"}`;
}

/** The request names a digest. */
const keepDigest: Pin = async (context, spec, { auth, resolve, lookup }) => {
  spec.imageByTag = resolve === "client" && lookup?.byTag === true;
  if (lookup?.result)
    return { resolved: lookup.result.image, warnings: resolve === "client" ? lookup.result.warnings : [] };
  const found =
    resolve === "client" || resolve === "never" ? undefined : await tryResolve(context, imageOf(spec), auth);
  return typeof found === "object" ? { resolved: found.image, warnings: [] } : { warnings: [] };
};

/** The request names a tag. */
const resolveTag: Pin = async (context, spec, { auth, existing, resolve, lookup }) => {
  // a lookup that yielded only the tag has failed
  if (resolve === "never" || (resolve === "client" && !lookup)) return { warnings: [] };
  const container = spec.task.container;
  const tag = withDefaultTag(container.image);
  const found = resolve === "client" ? "it could not be resolved" : await tryResolve(context, tag, auth);
  if (typeof found === "object") {
    // does not add the default tag, since clients compare the name with their own
    container.image = `${container.image}@${found.image.digest}`;
    spec.imageByTag = true;
    return { resolved: found.image, source: found.source, warnings: found.warnings };
  }
  const current = imageOf(existing);
  if (digestOf(current) && fullName(withoutDigest(current)) === fullName(tag)) {
    container.image = current;
    spec.imageByTag = true;
    return { warnings: [`image ${tag} stays ${digestOf(current)}: ${found}`] };
  }
  return { warnings: resolve === "client" ? [] : [unpinnedWarning(tag, found)] };
};

/** The image, or why it could not be resolved. */
async function tryResolve(
  context: ImageContext,
  ref: string,
  auth: RegistryAuth | undefined,
): Promise<ResolvedImage | string> {
  try {
    return await resolveImage(context, ref, auth);
  } catch (error) {
    if (isCreelError(error)) return messageOf(error);
    throw error;
  }
}

function imageOf(spec: ServiceSpec | undefined): string {
  return spec?.task?.container?.image ?? "";
}

function isTagOfStack(spec: ServiceSpec): boolean {
  const named = spec.labels[STACK_IMAGE];
  return (
    named !== undefined && !digestOf(named) && fullName(named) === fullName(withoutDigest(imageOf(spec)))
  );
}

/**
 * Like Docker's client, omits the architecture for 32-bit ARM, since nodes and images disagree on its
 * variants. For x86-64, only the image's lowest level matters.
 */
function platformsOf(image: ResolveReply | undefined): Platform[] {
  const platforms = (image?.platforms ?? []).filter(({ os }) => os !== "unknown");
  const levels = platforms.filter(({ os, architecture }) => os === "linux" && architecture === "amd64");
  const lowest = levels.length > 0 ? minOf(levels.map((each) => amd64LevelOf(each) ?? 1)) : 1;
  return platforms.map(({ os, architecture }) => ({
    os,
    architecture: architecture === "arm" ? "" : architecture,
    ...(lowest > 1 && architecture === "amd64" && { variant: `v${lowest}` }),
  }));
}

/** Warns of an image's `VOLUME` at which the service mounts nothing, unless the service's previous image had it too. */
async function volumeWarnings(
  { cluster }: ImageContext,
  spec: ServiceSpec,
  existing: ServiceSpec | undefined,
  image: ResolveReply,
): Promise<string[]> {
  const targets = spec.task.container.mounts.map(({ target }) => posix.resolve("/", target));
  const unnamed = image.volumes.filter((path) => !targets.includes(posix.resolve("/", path)));
  if (unnamed.length === 0) return [];
  const before = existing ? (await cluster.findImages(imageOf(existing))).found[0]?.image.volumes : [];
  return unnamed
    .filter((path) => !before?.includes(path))
    .map(
      (path) =>
        `service ${spec.name}: its image keeps data in ${path}, which is lost when a task is replaced: to keep it, mount a named volume there`,
    );
}

/** The first sentences are those of Docker's client. */
function unpinnedWarning(image: string, cause: string): string {
  return `image ${image} could not be accessed on a registry to record
its digest. Each node will access ${image} independently,
possibly leading to different nodes running different
versions of the image.
The cause: ${cause}
`;
}
