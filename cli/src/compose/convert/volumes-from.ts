import { ANONYMOUS_LABEL } from "@creel/shared/volume-mounts";
import { volumesSource } from "../dependencies.ts";
import type { Model, Mount } from "../model.ts";
import { hasOneTask } from "../replicas.ts";
import { sharedVolumeKey } from "./anonymous-volumes.ts";

/**
 * Resolves `volumes_from` by copying mounts between services. Anonymous volumes are named, so that they can be shared (also
 * with `pre_start` jobs) and their services run on one node.
 *
 * `imageVolumes` returns the VOLUME paths of a service's image. `deployedVolume` returns the volume that currently holds a
 * service's data at a mount target.
 */
export function shareVolumes(
  model: Model,
  imageVolumes: (service: string) => string[],
  deployedVolume: (service: string, target: string) => string | undefined,
): void {
  const { services } = model;
  const visited = new Set<string>();
  const inheritMounts = (key: string) => {
    const service = services[key]!;
    if (visited.has(key)) return;
    visited.add(key);
    for (const entry of service.volumes_from ?? []) {
      const { service: other, readOnly } = volumesSource(entry, services);
      inheritMounts(other!);
      const isFree = ({ target }: Mount) => !service.volumes?.some((own) => own.target === target);
      const shared = nameVolumes(other!)
        .filter(isFree)
        .map((mount) => (readOnly ? { ...mount, read_only: true } : mount));
      service.volumes = [...(service.volumes ?? []), ...shared];
    }
  };
  const nameVolumes = (key: string): Mount[] => {
    const service = services[key]!;
    const own = service.volumes ?? [];
    const ofImage = imageVolumes(key).filter((path) => !own.some(({ target }) => target === path));
    service.volumes = [...own, ...ofImage.map((target): Mount => ({ type: "volume", target }))].map(
      (mount) => {
        if (mount.type !== "volume" || mount.source !== undefined) return mount;
        const source = sharedVolumeKey(key, mount.target);
        const name = deployedVolume(key, mount.target);
        model.volumes[source] ??= name ? { name, labels: { [ANONYMOUS_LABEL]: mount.target } } : {};
        return { ...mount, source };
      },
    );
    return service.volumes.filter(({ type }) => type !== "tmpfs");
  };
  for (const key of Object.keys(services)) inheritMounts(key);
  for (const [key, service] of Object.entries(services))
    if (service.pre_start?.length && hasOneTask(service)) nameVolumes(key);
}
