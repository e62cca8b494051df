import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isNamedVolume } from "@creel/shared/volume-mounts";
import type { EngineBackend } from "./backend.ts";

const INSPECT_TIMEOUT_MS = 5_000;
/** Limits the calls for one request. */
const MAX_MOUNTS = 100;

/**
 * Writes the driver into the mounts that name none, if this node finds a plugin's volume of global scope by their name. Their
 * tasks then run on any node with the plugin. A volume that the service already mounts stays what it is.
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
      // without an answer, the volume counts as one of a node, to which the task returns
      const volume = await engine.volumes
        .inspect({ name: mount.source }, { timeoutMs: INSPECT_TIMEOUT_MS })
        .catch(() => undefined);
      mount.volumeDriver = volume?.scope === "global" ? volume.driver : (before?.volumeDriver ?? "");
    }),
  );
}
