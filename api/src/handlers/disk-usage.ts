import { invalid, unless } from "@creel/shared";
import type { DiskUsage } from "@creel/shared/api/system";
import type { ApiContext } from "../context.ts";
import { flag, type Query, texts } from "../http/query.ts";
import type { RestTable } from "../http/rest-table.ts";
import { hasVersion } from "../http/version.ts";
import { toBuildCacheEntry } from "../map/build-cache.ts";
import { toListEntry } from "../map/container-json.ts";
import { toUsageByType } from "../map/disk-usage.ts";
import { toImageListEntry } from "../map/image.ts";
import { neededVolumes, refCountOf, toVolume } from "./volumes.ts";

const TYPES = ["container", "image", "volume", "build-cache"];

/** `docker system df`: the disk usage of images, containers, volumes and the build cache. */
export function diskUsageHandlers(rest: RestTable, context: ApiContext): void {
  const { engine } = context;

  rest.add("GET /system/df", "admin:system", async (request) => {
    const types = texts(request.query, "type");
    const unknown = types.find((type) => !TYPES.includes(type));
    if (unknown !== undefined) {
      throw invalid(`unknown object type: ${unknown}: use ${TYPES.join(", ")}`);
    }
    const wants = (type: string) => types.length === 0 || types.includes(type);
    const needsContainers = wants("container") || wants("volume");
    const [images, containers, volumes, builds] = await Promise.all([
      wants("image") ? engine.images.list({ all: false, filter: undefined, sizes: true }) : undefined,
      needsContainers ? engine.containers.list({ all: true, labels: {} }) : { containers: [] },
      wants("volume") ? engine.volumes.list({ sizes: true }) : undefined,
      wants("build-cache") ? buildCache(context) : undefined,
    ]);
    const needed = neededVolumes(context);
    const now = context.clock.now();
    const usage: DiskUsage = {
      LayersSize: images?.diskSize ?? 0,
      // as Docker's client computes it: LayersSize without the unshared size (Size - SharedSize) of images in use
      ImagesReclaimable: images?.reclaimableSize,
      Images:
        images?.images.map((image) => ({
          ...toImageListEntry(image),
          Size: image.diskSize,
          SharedSize: image.sharedSize,
        })) ?? null,
      Containers: wants("container")
        ? await Promise.all(
            containers.containers.map(async (container) => ({
              ...toListEntry(container, now),
              ...(await sizeOf(context, container.id)),
            })),
          )
        : null,
      Volumes:
        volumes?.volumes.map((volume) => ({
          ...toVolume(volume),
          UsageData: {
            Size: volume.size,
            // clients report a volume without references as reclaimable
            RefCount: refCountOf(volume, containers.containers) || Number(needed.has(volume.name)),
          },
        })) ?? null,
      BuildCache: builds?.records.map(toBuildCacheEntry) ?? null,
      OwnFiles: flag(request.query, "ownFiles") ? await context.measureOwnFiles?.() : undefined,
    };
    if (!hasVersion(request, "1.52")) return usage;
    // like dockerd, keeps the lists for clients that choose the newest version without knowing it
    const isVerbose = flag(request.query as Query, "verbose");
    const byType = toUsageByType(usage, isVerbose);
    return (isVerbose ? { ...byType, OwnFiles: usage.OwnFiles } : { ...usage, ...byType }) as DiskUsage;
  });
}

/** The disk usage of a container's writable layer; empty if the container has been removed meanwhile. */
async function sizeOf({ engine }: ApiContext, id: string) {
  const size = await engine.containers.size({ id }).catch(unless("no_such_container"));
  return size ? { SizeRw: size.own, SizeRootFs: size.rootFs } : {};
}

async function buildCache({ engine }: ApiContext) {
  return await engine.builds.diskUsage({ filter: undefined });
}
