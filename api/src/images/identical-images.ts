// A tag's digest can change without any effect on this cluster: when its layers are recompressed, or its
// index gets new attestations or images for other platforms. The image id, which covers the config and all
// files, then stays the same.
import { isDeepStrictEqual } from "node:util";
import { isCreelError } from "@creel/shared";
import type { RegistryAuth, ResolveReply } from "@creel/shared/gen/engine/v1/engine.ts";
import { digestOf, withoutTag } from "@creel/shared/image-reference";
import { goArchitecture } from "../map/architecture.ts";
import { deployedDigests, type ImageContext } from "./image-digest.ts";

const TIMEOUT_MS = 15_000;

/** The other digests under which services run this image of the tag `ref`. A node must have them, as the registry may drop them. */
export async function identicalDigests(
  context: ImageContext,
  ref: string,
  image: ResolveReply,
  auth: RegistryAuth | undefined,
): Promise<string[]> {
  const others = [...(await deployedDigests(context, ref)).keys()].filter(
    (digest) => digest !== image.digest,
  );
  if (digestOf(ref) || others.length === 0) return [];
  const nameOf = (digest: string): string => `${withoutTag(ref)}@${digest}`;
  // only a registry lists the platforms of an index
  const isRemoteIndex =
    image.imageIds.length === 0 && /index|list/.test(image.mediaType) && image.platforms.length > 0;
  const wanted = new Set(
    isRemoteIndex ? await idsInRegistry(context, nameOf(image.digest), auth) : image.imageIds,
  );
  const identical: string[] = [];
  for (const digest of others) {
    const { found } = await context.cluster.findImages(nameOf(digest));
    const onNodes = new Set(found.flatMap((each) => each.image.imageIds));
    if (onNodes.size === 0 || !onNodes.isSubsetOf(wanted)) continue;
    // nodes of another architecture may not have pulled it yet
    const ids =
      onNodes.size < wanted.size ? new Set(await idsInRegistry(context, nameOf(digest), auth)) : onNodes;
    if (isDeepStrictEqual(ids, wanted)) identical.push(digest);
  }
  return identical;
}

/** The image ids for the nodes' architectures. None if the lookup fails, so that the image counts as changed. */
async function idsInRegistry(
  { cluster, engine, registry }: ImageContext,
  ref: string,
  auth: RegistryAuth | undefined,
): Promise<string[]> {
  const architectures = (await cluster.view())
    .nodes()
    .map(({ description }) => goArchitecture(description?.platform?.architecture ?? ""));
  const request = { ref, auth, registry: registry(), withConfig: false, architectures };
  try {
    return (await engine.images.resolve(request, { timeoutMs: TIMEOUT_MS })).imageIds;
  } catch (error) {
    if (isCreelError(error)) return [];
    throw error;
  }
}
