import { statfs } from "node:fs/promises";
import type { EngineBackend } from "./backend.ts";

/** The size limits of a build cache prune, in bytes; 0: not set. */
export interface CacheLimits {
  reservedSpace: number;
  maxUsedSpace: number;
  minFreeSpace: number;
}

/** How much of the build cache a prune keeps; 0: nothing. */
export async function bytesToKeep(engine: EngineBackend, limits: CacheLimits): Promise<number> {
  const { reservedSpace, maxUsedSpace, minFreeSpace } = limits;
  if (minFreeSpace <= 0) return Math.max(0, reservedSpace, maxUsedSpace);
  const { bavail, bsize } = await statfs((await engine.engine.info({})).dataRoot);
  const { size } = await engine.builds.diskUsage({ filter: undefined });
  const fitting = size + bavail * bsize - minFreeSpace;
  return Math.max(0, reservedSpace, maxUsedSpace > 0 ? Math.min(maxUsedSpace, fitting) : fitting);
}
