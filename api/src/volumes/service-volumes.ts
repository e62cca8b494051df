import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import type { EngineBackend } from "../backend/backend.ts";

const INSPECT_TIMEOUT_MS = 5_000;
/** Limits the calls for one request. */
const MAX_MOUNTS = 100;

/**
 * Sets the driver of mounts that specify none, if this node has a plugin volume of that name with global
 * scope. Their tasks can then run on any node with the plugin. Volumes that the service already mounts are
 * unchanged.
 */
export async function nameGlobalDrivers(
  engine: EngineBackend,
  spec: ServiceSpec,
  existing: ServiceSpec | undefined,
): Promise<void> {
  const volumesOf = (of: ServiceSpec | undefined) => of?.task?.container?.mounts.filter(isNamedVolume) ?? [];
  const open = volumesOf(spec).filter(({ volumeDriver }) => volumeDriver === "");
  await Promise.all(
    open.slice(0, MAX_MOUNTS).map(async (mount) => {
      const before = volumesOf(existing).find(({ source }) => source === mount.source);
      if (before && ["", "local"].includes(before.volumeDriver)) return;
      // if the lookup fails, the volume is treated as node-local, so the task stays on its node
      const volume = await engine.volumes
        .inspect({ name: mount.source }, { timeoutMs: INSPECT_TIMEOUT_MS })
        .catch(() => undefined);
      mount.volumeDriver = volume?.scope === "global" ? volume.driver : (before?.volumeDriver ?? "");
    }),
  );
}
