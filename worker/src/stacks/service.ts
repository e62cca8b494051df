import { setTimeout as delay } from "node:timers/promises";
import { isCreelError, type Logger, messageOf, Semaphore, unary } from "@creel/shared";
import type { NodeStacksServer } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { PathList } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { ListImagesRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import { digestOf } from "@creel/shared/image-reference";
import type { EngineClient } from "../engine/client.ts";
import type { ImageFetcher } from "../images/fetcher.ts";
import type { Places } from "../places/places.ts";
import { fingerprintOf } from "./path-content.ts";

/**
 * The repository whose tags protect the images of past deployments from pruning. A separate name leaves users' tags untouched.
 */
export const HISTORY_REPOSITORY = "creel-history";
const FETCH_TIMEOUT_MS = 30 * 60_000;
/** A path on an unresponsive file server counts as existing after this time. */
const STAT_TIMEOUT_MS = 3_000;

/** The tag that retains the image `name:tag@digest`. */
export function historyTag(ref: string): string {
  return `${HISTORY_REPOSITORY}:${digestOf(ref)?.split(":")[1]?.slice(0, 32)}`;
}

/** The gRPC service with which managers check host paths on this node, and make it retain images. */
export function nodeStacksService(
  { images }: EngineClient,
  fetcher: Pick<ImageFetcher, "ensure">,
  places: Pick<Places, "absentDiskOf">,
  logger: Logger,
): NodeStacksServer {
  const semaphore = new Semaphore(1);

  async function keep(ref: string): Promise<boolean> {
    try {
      await fetcher.ensure({ ref, auth: undefined, onlyNodes: true }, AbortSignal.timeout(FETCH_TIMEOUT_MS));
      await images.tag({ source: ref, target: historyTag(ref) });
      return true;
    } catch (error) {
      logger.debug({ image: ref, error: messageOf(error) }, "could not keep an image of a deployment");
      return false;
    }
  }

  async function keepOnly(refs: string[]): Promise<string[]> {
    const all = await images.list(ListImagesRequest.fromPartial({}));
    const tags = all.images
      .flatMap(({ repoTags }) => repoTags)
      .filter((tag) => tag.startsWith(`${HISTORY_REPOSITORY}:`));
    const missing: string[] = [];
    for (const ref of refs) if (!tags.includes(historyTag(ref)) && !(await keep(ref))) missing.push(ref);
    for (const tag of tags.filter((each) => !refs.some((ref) => historyTag(ref) === each))) {
      // an image that a container uses stays until a later request
      await images.remove({ ref: tag, force: false, noPrune: true }).catch((error: unknown) => {
        if (!isCreelError(error)) throw error;
      });
    }
    return missing;
  }

  return {
    findPaths: unary(async ({ paths }) => {
      const reply = PathList.fromPartial({});
      const checkPath = async (path: string): Promise<void> => {
        const found = await Promise.race([fingerprintOf(path), delay(STAT_TIMEOUT_MS, null, { ref: false })]);
        // Otherwise the stack would get an empty volume in place of data that is about to be mounted.
        if (found !== undefined || places.absentDiskOf(path)) reply.paths.push(path);
        if (typeof found === "string") reply.contents[path] = found;
      };
      await Promise.all(paths.map(checkPath));
      return { ...reply, paths: paths.filter((path) => reply.paths.includes(path)) };
    }),
    keepImages: unary(async (request) => ({ missing: await semaphore.run(() => keepOnly(request.images)) })),
  };
}
