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
import { KEPT } from "./service.ts";
import type { StackTags } from "./stack-tags.ts";

/** The gRPC service with which managers look at this node's volumes, and make it remove old images and previews. `path`: a file for its notes. */
export function stackResourcesService(
  engine: EngineClient,
  stackTags: StackTags,
  path: string,
  logger: Logger,
): StackResourcesServer {
  const turns = new Semaphore(1);
  return {
    compareVolumes: unary(async ({ volumes }) => ({
      volumes: (await Promise.all(volumes.map((wanted) => compare(engine, wanted)))).flat(),
    })),
    removeOldImages: unary(async (request) => {
      await stackTags.removeOld(request);
      await turns.run(() => removeOldImages(engine, request, path, logger));
      return {};
    }),
    removePreview: unary((remains) =>
      turns.run(async () => {
        const removed = await removePreviewRemains(engine, remains);
        await changeNotes(path, async (known) => void known.delete(remains.stack));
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

/** Removes only images that the node has seen in a stack's history. Those of a stack that is gone stay for its next deployment. */
async function removeOldImages(
  engine: EngineClient,
  { histories, inUse }: ImageHistories,
  path: string,
  logger: Logger,
): Promise<void> {
  const needed = new Set([...inUse, ...histories.flatMap(({ images }) => images)].map(digestOf));
  await changeNotes(path, async (known) => {
    for (const { stack, images } of histories) {
      const left: string[] = [];
      for (const ref of (known.get(stack) ?? []).filter((each) => !images.includes(each)))
        if (needed.has(digestOf(ref)) || !(await remove(engine, ref, logger))) left.push(ref);
      known.set(stack, [...images, ...left]);
    }
  });
}

/** Changes the node's notes of the images that it has seen in each stack's history. */
async function changeNotes(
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

/** False if that is to be tried again. An image with a tag is the user's, or goes with that tag (stack-tags.ts). */
async function remove({ images }: EngineClient, pinned: string, logger: Logger): Promise<boolean> {
  const ref = `${withoutTag(pinned)}@${digestOf(pinned)}`;
  try {
    const { repoTags, repoDigests, id } = await images.inspect({ ref });
    if (repoTags.length > 0) return !repoTags.some((tag) => tag.startsWith(`${KEPT}:`));
    await images.remove({ ref: repoDigests.length > 0 ? ref : id, force: false, noPrune: true });
    return true;
  } catch (error) {
    if (isCreelError(error, "no_such_image")) return true;
    logger.debug({ image: ref, error: messageOf(error) }, "an image of an old deployment stays for now");
    return false;
  }
}
