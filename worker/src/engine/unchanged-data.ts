import { lstat, opendir, realpath } from "node:fs/promises";
import { join } from "node:path";
import type { Millis } from "@creel/shared";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { classifyMount } from "@creel/shared/mount-kinds";
import type { Engine } from "../dependencies.ts";

/** File timestamps come from a coarse clock that may lag by one kernel tick. */
const TICK_MS = 10;

/**
 * Whether nothing in these mounts has been modified since `since`. False if that cannot be determined, or `signal` aborts
 * first. Changes of owner and mode are ignored, as entrypoints set them at each start.
 */
export async function isDataUnchanged(
  findVolume: Engine["findVolume"],
  mounts: Mount[],
  since: Millis,
  signal: AbortSignal,
): Promise<boolean> {
  async function isUnchanged(path: string): Promise<boolean> {
    const stats = await lstat(path);
    // some file systems keep only whole seconds
    const margin = stats.mtimeMs % 1000 === 0 ? 1000 : TICK_MS;
    if (signal.aborted || stats.mtimeMs >= since - margin) return false;
    if (!stats.isDirectory()) return true;
    for await (const { name } of await opendir(path))
      if (!(await isUnchanged(join(path, name)))) return false;
    return true;
  }

  async function pathOf(mount: Mount): Promise<string | undefined> {
    const volume = mount.type === "volume" ? await findVolume(mount.source) : undefined;
    const { storage, place } = classifyMount(mount, volume);
    if (storage === "path") return await realpath(place);
    // other volumes are mounted only while a container runs
    return storage === "volume" ? volume?.mountpoint : undefined;
  }

  for (const mount of mounts) {
    const path = await pathOf(mount);
    if (!path || !(await isUnchanged(path))) return false;
  }
  return true;
}
