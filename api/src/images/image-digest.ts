import { CreelError, conflict, isCreelError, maxOf, messageOf } from "@creel/shared";
import type { RegistryAuth, ResolveReply } from "@creel/shared/gen/engine/v1/engine.ts";
import {
  digestOf,
  fullName,
  hasRegistry,
  isOfficialName,
  withoutDigest,
  withoutTag,
} from "@creel/shared/image-reference";
import type { NodeImage } from "../backend/backend.ts";
import type { ApiContext } from "../context.ts";

/** Reproducible builds have no creation time, or one of 1970 or 1980. */
const NO_REAL_TIME = BigInt(Date.UTC(2000, 0)) * 1_000_000n;

/**
 * The registry timeout. It is short if a node has a usable fallback image, and the registry has not responded
 * yet.
 */
const NODE_IMAGE_TIMEOUT_MS = 5_000;
const REMOTE_IMAGE_TIMEOUT_MS = 60_000;

/** What resolving an image needs. */
export type ImageContext = Pick<ApiContext, "engine" | "registry" | "cluster">;

/** The image to which a name resolves. */
export interface ResolvedImage {
  image: ResolveReply;
  /** For the user: which image was chosen, and from where. */
  source: string;
  /** Warnings about other candidate images, and about sources that could not be queried. */
  warnings: string[];
  /** When it got the tag on a node, in seconds since the epoch; absent if it has none there. */
  taggedAt?: number | undefined;
  /** It was built or loaded on a node, and is in no registry. */
  isBuild?: boolean;
  /** Why the registry that the image came from could not be checked for a newer one. */
  unchecked?: string | undefined;
  /** That check was refused for lack of a valid login. */
  isDenied?: boolean;
}

/** When an image was last built, in seconds since the epoch; undefined if that is unknown. */
export function builtAt({ image, isBuild, taggedAt = 0 }: ResolvedImage): number | undefined {
  const nanos = BigInt(image.createdNanos);
  const created = nanos > NO_REAL_TIME ? Number(nanos / 1_000_000_000n) : 0;
  // A build from the cache keeps an old creation time.
  return Math.max(created, isBuild ? taggedAt : 0) || undefined;
}

/**
 * Resolves a name to an image, by the rule in docs/reference/service-lifecycle.md. With `pull` set to
 * `missing`, a node's image is preferred; with `never`, only that is used. With `registry`, a node's
 * image is used only if it was built under a name that nobody can push to.
 */
export async function resolveImage(
  context: ImageContext,
  ref: string,
  auth?: RegistryAuth,
  pull = "always",
): Promise<ResolvedImage> {
  const { found, silent } = await context.cluster.findImages(ref);
  const deployed = await deployedDigests(context, ref);
  const isTrusted = ({ onWorker, image }: NodeImage) => !onWorker || deployed.has(image.digest);
  const isOnManager = found.some(({ onWorker, tagged }) => tagged && !onWorker);
  const best = newest(
    isOnManager ? found.filter((each) => (each.tagged ? !each.onWorker : isTrusted(each))) : found,
  );
  const same = found.filter(({ image }) => image.digest === best?.image.digest);
  const isBuild = same.some(({ tagged, pulled }) => tagged && !pulled);
  const lookUp = (name: string, withConfig: boolean) =>
    context.engine.images.resolve(
      { ref: name, auth, registry: context.registry(), withConfig, architectures: [] },
      { timeoutMs: best && isTrusted(best) && !withConfig ? NODE_IMAGE_TIMEOUT_MS : REMOTE_IMAGE_TIMEOUT_MS },
    );
  // If no responding node has the image that services run, one that was tagged before their last update may
  // be outdated.
  const mayBeOutdated =
    digestOf(ref) === undefined &&
    !found.some(({ image }) => deployed.has(image.digest)) &&
    deployed.values().some((updatedAt) => updatedAt > 1000 * ((best?.since ?? 0) + 1));
  const fromNode = (chosen: NodeImage, ...warnings: string[]): ResolvedImage => {
    const unasked = silent.map((node) => `image ${ref}: ${node} did not respond, and may have a newer one`);
    if (mayBeOutdated && unasked[0]) throw conflict(unasked[0]);
    const where = `${chosen.node}${chosen.tagged ? "" : ", where a task has run it"}`;
    return {
      image: chosen.image,
      taggedAt: chosen.tagged ? chosen.since : undefined,
      isBuild,
      source: sourceText(ref, chosen.image, where),
      warnings: [...warnings, ...unusedImageWarnings(ref, found, chosen.image, chosen.since), ...unasked],
    };
  };

  if (best && (pull === "never" || (pull === "missing" && isTrusted(best)))) return fromNode(best);
  if (pull === "never")
    throw CreelError.withText("no_such_image", `no node has ${ref}, and its pull policy is never`);
  if (best && digestOf(ref) !== undefined && best.image.platforms.length > 0) return fromNode(best);
  // A built image whose name has no registry is not looked up on Docker Hub, where anyone could have claimed
  // that name.
  const mayBePushed =
    hasRegistry(ref) ||
    (ref.includes("/") && (pull === "registry" || Boolean(auth?.username || auth?.identityToken)));
  if (best && isTrusted(best) && isBuild && !mayBePushed) return fromNode(best);
  let remote: ResolveReply;
  try {
    remote = await lookUp(ref, false);
    const onNode = found.find(({ image }) => image.digest === remote.digest)?.image;
    if (onNode) remote = { ...remote, createdNanos: onNode.createdNanos, volumes: onNode.volumes };
    else if (/index|list/.test(remote.mediaType))
      remote = await lookUp(`${withoutTag(ref)}@${remote.digest}`, true);
  } catch (error) {
    if (!isCreelError(error)) throw error;
    if (!best) throw hasRegistry(ref) || !context.cluster.local().isManager ? error : notOnNodes(error, ref);
    if (pull === "registry") throw error;
    const isDenied = error.status === 401 || error.status === 403;
    if ((isDenied && hasRegistry(ref) && !isBuild) || (mayBeOutdated && error.status !== 404)) throw error;
    const isExpected = isBuild
      ? !hasRegistry(ref) || error.status === 404
      : !hasRegistry(ref) && !best.tagged && error.code !== "registry_rate_limited";
    const warning = `image ${ref}: could not check its registry for a newer one: ${messageOf(error)}`;
    const isLocalOnly = isBuild || (isOfficialName(ref) && (isDenied || error.status === 404) && isExpected);
    return {
      ...(isExpected ? fromNode(best) : fromNode(best, warning)),
      ...(!isLocalOnly && { unchecked: messageOf(error), isDenied }),
    };
  }
  const known = found.filter(({ image }) => image.digest === remote.digest);
  if (pull !== "registry" && best && isTrusted(best) && !known.includes(best)) {
    const remoteTime = BigInt(remote.createdNanos);
    const isCreatedLater = remoteTime > NO_REAL_TIME && BigInt(best.image.createdNanos) > remoteTime;
    // A build from the cache keeps an old creation time.
    const isTaggedLater = known.some(({ since }) => since > 0 && since < best.since);
    // A registry's tag may have been rolled back, so a local image is only newer if the registry has never
    // had it.
    const isPushed = () =>
      lookUp(`${withoutTag(ref)}@${best.image.digest}`, false).then(
        () => true,
        // the registry has just resolved the tag, so a failure is treated as an unknown digest
        () => false,
      );
    if (isBuild ? isCreatedLater || isTaggedLater : isCreatedLater && !best.tagged && !(await isPushed()))
      return fromNode(
        best,
        `image ${ref}: its registry has an older one, ${short(remote)}, which is not used`,
      );
  }
  const unpushed = found.filter(({ pulled }) => !pulled);
  return {
    image: remote,
    source: sourceText(ref, remote, `the registry ${fullName(ref).split("/")[0]}`),
    warnings: unusedImageWarnings(ref, unpushed, remote, 0),
  };
}

/** The digests that services run under this tag, with the time of a service's last update. A manager has chosen them. */
export async function deployedDigests({ cluster }: ImageContext, ref: string): Promise<Map<string, number>> {
  const services = cluster.local().isManager ? (await cluster.view()).services() : [];
  const tag = fullName(withoutDigest(ref));
  const deployed = new Map<string, number>();
  for (const [image, users] of Map.groupBy(services, ({ spec }) => spec?.task?.container?.image ?? "")) {
    const digest = fullName(withoutDigest(image)) === tag && digestOf(image);
    if (digest) deployed.set(digest, maxOf(users.map(({ meta }) => meta?.updatedAt ?? 0)));
  }
  return deployed;
}

/**
 * The most recently tagged image. An image that tasks have run wins if it is newer, and the node that had its
 * tag is gone.
 */
function newest(images: NodeImage[]): NodeImage | undefined {
  const created = ({ image }: NodeImage) => Number(BigInt(image.createdNanos) / 1_000_000n);
  const sorted = images.toSorted((a, b) => b.since - a.since || created(b) - created(a));
  const tagged = sorted.filter((each) => each.tagged);
  const [best] = tagged;
  const hasLostTag = (used: NodeImage) =>
    !tagged.some(({ image }) => image.digest === used.image.digest) &&
    (!best || (used.since >= best.since && created(used) > created(best)));
  return sorted.find((each) => !each.tagged && hasLostTag(each)) ?? best;
}

/** Warns about other images that were given the tag at or after `since`. */
function unusedImageWarnings(ref: string, found: NodeImage[], taken: ResolveReply, since: number): string[] {
  const others = found.filter(
    (each) => each.tagged && each.since >= since && each.image.digest !== taken.digest,
  );
  if (others.length === 0) return [];
  const list = others.map(
    ({ node, onWorker, image }) => `${short(image)} on ${onWorker ? "worker " : ""}${node}`,
  );
  return [`image ${ref}: not used: ${list.join(", ")}; to use it, push it or give it another tag`];
}

function sourceText(ref: string, image: ResolveReply, where: string): string {
  return `image ${withoutDigest(ref)} is ${short(image)} from ${where}`;
}

function short({ digest }: ResolveReply): string {
  return digest.slice(0, digest.indexOf(":") + 13);
}

function notOnNodes(error: CreelError, ref: string): CreelError {
  return CreelError.withText(
    error.code,
    `no node has ${ref}, and the Docker Hub lookup failed: ${error.message}`,
    error,
  );
}
