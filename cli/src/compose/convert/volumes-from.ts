import { ANONYMOUS_LABEL } from "@creel/shared/volume-mounts";
import { volumesSource } from "../dependencies.ts";
import type { Model, Mount } from "../model.ts";
import { hasOneTask } from "../replicas.ts";
import { sharedVolumeKey } from "./anonymous-volumes.ts";

/**
 * Gives services the mounts of those in their `volumes_from`. Volumes without a name get one, so that they are shared, also with
 * `pre_start`, and their users run on one node. `imageVolumes`: the VOLUME paths of a service's image. `handedOn`: the
 * volume that has a service's data at a place so far.
 */
export function shareVolumes(
  model: Model,
  imageVolumes: (service: string) => string[],
  handedOn: (service: string, target: string) => string | undefined,
): void {
  const { services } = model;
  const done = new Set<string>();
  const take = (key: string) => {
    const service = services[key]!;
    if (done.has(key)) return;
    done.add(key);
    for (const entry of service.volumes_from ?? []) {
      const { service: other, readOnly } = volumesSource(entry, services);
      take(other!);
      const isFree = ({ target }: Mount) => !service.volumes?.some((own) => own.target === target);
      const shared = named(other!)
        .filter(isFree)
        .map((mount) => (readOnly ? { ...mount, read_only: true } : mount));
      service.volumes = [...(service.volumes ?? []), ...shared];
    }
  };
  const named = (key: string): Mount[] => {
    const service = services[key]!;
    const own = service.volumes ?? [];
    const ofImage = imageVolumes(key).filter((path) => !own.some(({ target }) => target === path));
    service.volumes = [...own, ...ofImage.map((target): Mount => ({ type: "volume", target }))].map(
      (mount) => {
        if (mount.type !== "volume" || mount.source !== undefined) return mount;
        const source = sharedVolumeKey(key, mount.target);
        const name = handedOn(key, mount.target);
        model.volumes[source] ??= name ? { name, labels: { [ANONYMOUS_LABEL]: mount.target } } : {};
        return { ...mount, source };
      },
    );
    return service.volumes.filter(({ type }) => type !== "tmpfs");
  };
  for (const key of Object.keys(services)) take(key);
  for (const [key, service] of Object.entries(services))
    if (service.pre_start?.length && hasOneTask(service)) named(key);
}
