import { unless } from "@creel/shared";
import type { FoundImage } from "@creel/shared/gen/cluster/v1/images.ts";
import { ResolveReply } from "@creel/shared/gen/engine/v1/engine.ts";
import { digestOf, repositoryOf, withDefaultTag, withoutTag } from "@creel/shared/image-reference";
import type { EngineClient } from "../engine/client.ts";
import type { UsedTags } from "./used-tags.ts";

type Images = Pick<EngineClient["images"], "inspect" | "getManifest">;

/** The local images that a reference may resolve to: the one currently tagged, and the one that a task last ran under the tag. */
export async function findImages(images: Images, ref: string, used?: UsedTags): Promise<FoundImage[]> {
  const last = digestOf(ref) === undefined ? used?.get(ref) : undefined;
  const [named, run] = await Promise.all([
    findImage(images, withDefaultTag(ref)),
    last && findImage(images, `${withoutTag(ref)}@${last.digest}`),
  ]);
  return [...(named ? [named] : []), ...(run && last ? [{ ...run, tagged: false, since: last.since }] : [])];
}

/** The image that has this tag or digest, with the digest under which it was pulled or pushed, or else that of its manifest. */
async function findImage(images: Images, ref: string): Promise<FoundImage | undefined> {
  const image = await images.inspect({ ref }).catch(unless("no_such_image"));
  if (!image) return undefined;
  const pulledAs = image.repoDigests.find((name) => repositoryOf(name) === repositoryOf(ref));
  const digest = digestOf(ref) ?? (pulledAs && digestOf(pulledAs));
  const manifest = await images
    .getManifest({ ref: digest ? `${withoutTag(ref)}@${digest}` : image.id })
    .catch(unless("no_such_image"));
  if (!manifest && !digest) return undefined;
  const { os, architecture, variant, createdNanos, config } = image;
  // for a multi-platform index, this node knows only its own platform
  const isSingle = manifest !== undefined && !/index|list/.test(manifest.mediaType);
  return {
    image: ResolveReply.fromPartial({
      digest: digest ?? manifest!.digest,
      mediaType: manifest?.mediaType,
      size: manifest?.document.length,
      platforms: isSingle ? [{ os, architecture, variant }] : [],
      imageIds: [image.id],
      createdNanos,
      volumes: config?.volumes,
    }),
    tagged: true,
    since: Number(BigInt(image.taggedNanos) / 1_000_000_000n),
    pulled: pulledAs !== undefined,
  };
}
