// Removes a preview's logs, volumes and images from this node, once the managers have removed its services.
import { CreelError, isCreelError, unless } from "@creel/shared";
import type { PreviewRemains } from "@creel/shared/gen/cluster/v1/stack_resources.ts";
import { type Image, ListImagesRequest, type Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { repositoryOf } from "@creel/shared/image-reference";
import { STACK_LABEL } from "@creel/shared/stack";
import { TASK_LABEL } from "@creel/shared/task-template";
import { REPLACED_LABEL } from "@creel/shared/volume-mounts";
import type { EngineClient } from "../engine/client.ts";
import { HISTORY_REPOSITORY, historyTag } from "./service.ts";

/** The removal of many files takes long. */
const REMOVE_TIMEOUT_MS = 3_600_000;

/** Returns whether there was anything to remove. Throws while one of the preview's tasks has a container. */
export async function removePreviewRemains(engine: EngineClient, remains: PreviewRemains): Promise<boolean> {
  const labels = { [STACK_LABEL]: remains.stack, [TASK_LABEL]: "" };
  const [container] = (await engine.containers.list({ all: true, labels })).containers;
  if (container) throw new CreelError("conflict", { message: `container ${container.name} is still there` });
  await engine.containers.forgetLogs({ stack: remains.stack });
  const volumes = volumesOf((await engine.volumes.list({ sizes: false })).volumes, remains);
  for (const { name } of volumes)
    await engine.volumes.remove({ name, force: true }, { timeoutMs: REMOVE_TIMEOUT_MS });
  return (await removeImages(engine, remains)) || volumes.length > 0;
}

/** The preview's own volumes. Copies set aside by a restore come first, as they can be found only through their originals. */
function volumesOf(all: Volume[], { stack, copiedVolumes, sharedVolumes }: PreviewRemains): Volume[] {
  const own = all.filter(({ name, labels }) => {
    const owner = labels[STACK_LABEL] ?? (copiedVolumes.includes(name) ? stack : undefined);
    return owner === stack && name.startsWith(`${stack}_`);
  });
  const replaced = all.filter(({ labels }) => own.some(({ name }) => labels[REPLACED_LABEL] === name));
  return [...replaced, ...own].filter(({ name }) => !sharedVolumes.includes(name));
}

async function removeImages(engine: EngineClient, remains: PreviewRemains): Promise<boolean> {
  const isOwn = (name: string) => remains.repositories.includes(repositoryOf(name));
  const deployed = await refsById(engine, remains.images);
  const { images } = await engine.images.list(ListImagesRequest.fromPartial({}));
  const found = images.filter((image) => deployed.has(image.id) || namesOf(image).some(isOwn));
  if (found.length === 0) return false;
  const needed = await refsById(engine, remains.neededImages);
  let hasRemoved = false;
  for (const image of found) {
    const names = namesOf(image);
    const neededAs = needed.get(image.id);
    // An unchanged build is the same image in each stack, and the node may have it under this preview's name alone.
    if (neededAs && names.every(isOwn))
      await engine.images.tag({ source: image.id, target: historyTag(neededAs) });
    const hasUsersTag = image.repoTags.some((tag) => !isOwn(tag) && repositoryOf(tag) !== HISTORY_REPOSITORY);
    const isUnwanted = (name: string): boolean => {
      if (isOwn(name)) return true;
      if (neededAs) return false;
      return !hasUsersTag || repositoryOf(name) === HISTORY_REPOSITORY;
    };
    for (const ref of names.length === 0 && !neededAs ? [image.id] : names.filter(isUnwanted))
      if (await removeName(engine, ref)) hasRemoved = true;
  }
  return hasRemoved;
}

const namesOf = ({ repoTags, repoDigests }: Image): string[] => [...repoTags, ...repoDigests];

/** Maps image id to reference, for the references whose images this node has. */
async function refsById({ images }: EngineClient, refs: string[]): Promise<Map<string, string>> {
  const found = new Map<string, string>();
  for (const ref of refs) {
    const image = await images.inspect({ ref }).catch(unless("no_such_image"));
    if (image) found.set(image.id, ref);
  }
  return found;
}

async function removeName({ images }: EngineClient, ref: string): Promise<boolean> {
  try {
    await images.remove({ ref, force: false, noPrune: true });
    return true;
  } catch (error) {
    // the image was removed along with another of its names, or a container outside the preview uses it
    if ((["no_such_image", "image_in_use", "conflict"] as const).some((code) => isCreelError(error, code)))
      return false;
    throw error;
  }
}
