import { readFile } from "node:fs/promises";
import { isCreelError, type Logger, messageOf, Semaphore, unary, unless } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";
import type {
  ImageHistories,
  StackResourcesServer,
  VolumeComparison,
  WantedVolume,
} from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import { digestOf, withoutTag } from "@creel/shared/image-reference";
import type { EngineClient } from "../engine/client.ts";
import { removePreviewRemains } from "./preview-remains.ts";
import { HISTORY_REPOSITORY } from "./service.ts";
import type { StackTags } from "./stack-tags.ts";

/**
 * The gRPC service with which managers compare this node's volumes with their specs, and remove old images and previews. `path`
 * is the file that records the deployed images.
 */
export function stackResourcesService(
  engine: EngineClient,
  stackTags: StackTags,
  path: string,
  logger: Logger,
): StackResourcesServer {
  const semaphore = new Semaphore(1);
  return {
    compareVolumes: unary(async ({ volumes }) => ({
      volumes: (await Promise.all(volumes.map((wanted) => compare(engine, wanted)))).flat(),
    })),
    removeOldImages: unary(async (request) => {
      await stackTags.removeOld(request);
      await semaphore.run(() => removeOldImages(engine, request, path, logger));
      return {};
    }),
    removePreview: unary((remains) =>
      semaphore.run(async () => {
        const removed = await removePreviewRemains(engine, remains);
        await updateDeployedImages(path, async (known) => void known.delete(remains.stack));
        return { removed };
      }),
    ),
  };
}

async function compare({ volumes }: EngineClient, wanted: WantedVolume): Promise<VolumeComparison[]> {
  const { name, options } = wanted;
  const volume = await volumes.inspect({ name }).catch(unless("no_such_volume"));
  if (!volume) return [];
  const driverOf = ({ driver }: { driver: string }) => driver.replace(/:latest$/, "") || "local";
  // a plugin's volume that another node has created has no options here
  const compared = driverOf(volume) === "local" ? { ...options, ...volume.options } : volume.options;
  return [
    {
      name,
      otherDriver: driverOf(volume) !== driverOf(wanted),
      otherOptions: Object.keys(compared).filter((key) => options[key] !== volume.options[key]),
    },
  ];
}

/** Removes images that have dropped out of a stack's history. Images of a removed stack are retained for its next deployment. */
async function removeOldImages(
  engine: EngineClient,
  { histories, inUse }: ImageHistories,
  path: string,
  logger: Logger,
): Promise<void> {
  const needed = new Set([...inUse, ...histories.flatMap(({ images }) => images)].map(digestOf));
  await updateDeployedImages(path, async (known) => {
    for (const { stack, images } of histories) {
      const left: string[] = [];
      for (const ref of (known.get(stack) ?? []).filter((each) => !images.includes(each)))
        if (needed.has(digestOf(ref)) || !(await remove(engine, ref, logger))) left.push(ref);
      known.set(stack, [...images, ...left]);
    }
  });
}

/** Updates the file that lists the images seen in each stack's history. */
async function updateDeployedImages(
  path: string,
  change: (known: Map<string, string[]>) => Promise<void>,
): Promise<void> {
  const known = await readFile(path, "utf8")
    .then((text) => new Map(JSON.parse(text) as [stack: string, images: string[]][]))
    // without the file, old images stay until a prune
    .catch(() => new Map<string, string[]>());
  const before = JSON.stringify([...known]);
  await change(known);
  const after = JSON.stringify([...known]);
  if (after === before) return;
  await writeDurably(path, after);
}

/** Returns false if the removal should be retried. A tagged image belongs to the user, or is removed by stack-tags.ts. */
async function remove({ images }: EngineClient, pinned: string, logger: Logger): Promise<boolean> {
  const ref = `${withoutTag(pinned)}@${digestOf(pinned)}`;
  try {
    const { repoTags, repoDigests, id } = await images.inspect({ ref });
    if (repoTags.length > 0) return !repoTags.some((tag) => tag.startsWith(`${HISTORY_REPOSITORY}:`));
    await images.remove({ ref: repoDigests.length > 0 ? ref : id, force: false, noPrune: true });
    return true;
  } catch (error) {
    if (isCreelError(error, "no_such_image")) return true;
    logger.debug({ image: ref, error: messageOf(error) }, "an image of an old deployment stays for now");
    return false;
  }
}
