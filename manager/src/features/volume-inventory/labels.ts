// Combines the policies of the services that mount a volume or folder.

import { isWithin } from "@creel/shared/data-files";
import type { ContainerSpec, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Dump } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { backupExclusion, isTemplate, policyOf, volumeBackupOf } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { hostPathOf, isFolder } from "@creel/shared/volume-mounts";

const DISABLED = "creel.backup=false";

/** A service's WAL streaming settings. */
export interface ContinuousBackupSettings {
  database: string;
  synchronous: boolean;
  container: ContainerSpec;
}

/** The service's mounts of this volume, or of this directory or a path inside it. */
export function mountsOf({ spec }: Pick<Service, "spec">, name: string): Mount[] {
  if (isFolder(name))
    return (spec?.task?.container?.mounts ?? []).filter((mount) => isWithin(name, hostPathOf(mount) ?? ""));
  return policyOf(spec).data.volumes.filter(
    ({ source }) => source === name || (isTemplate(source) && matchesTemplate(source, name)),
  );
}

/** The services that mount the volume or directory read-write. */
export function writersOf<S extends Pick<Service, "spec">>(services: S[], name: string): S[] {
  return services.filter((service) => mountsOf(service, name).some(({ readOnly }) => !readOnly));
}

/** The services whose policies apply to a volume or folder: those of the stacks that write to it, or all if none does. */
export function owningServices<S extends Pick<Service, "spec">>(services: S[], name: string): S[] {
  const owners = new Set(writersOf(services, name).map(({ spec }) => policyOf(spec).data.owner));
  return services.filter(({ spec }) => {
    const { owner } = policyOf(spec).data;
    return owner === undefined || owners.size === 0 || owners.has(owner);
  });
}

/** The label that excludes this mount from backups, or "". */
export function exclusionOf({ spec }: Service, mount: Pick<Mount, "target"> & Partial<Mount>): string {
  return backupExclusion(policyOf(spec).backup, mount) ?? "";
}

/**
 * The label that excludes a volume or directory from scheduled backups, or "". It must be on the volume or on all its writers.
 */
export function exclusionBy(services: Service[], name: string): string {
  const all = owningServices(services, name).flatMap((service) =>
    mountsOf(service, name).map((mount) => ({ service, mount })),
  );
  if (all.some(({ mount }) => volumeBackupOf(mount).isEnabled === false)) return DISABLED;
  const writing = all.filter(({ mount }) => !mount.readOnly);
  const labels = (writing.length > 0 ? writing : all).map(({ service, mount }) =>
    exclusionOf(service, mount),
  );
  return labels.includes("") ? "" : (labels[0] ?? "");
}

/** The backup schedule from a label on the volume or its services. Undefined means the cluster's schedule. */
export function ownScheduleOf(services: Service[], name: string): string | undefined {
  const writers = writersOf(services, name);
  return [
    ...owningServices(services, name)
      .flatMap((service) => mountsOf(service, name))
      .map((mount) => volumeBackupOf(mount).schedule),
    ...(writers.length > 0 ? writers : services).map(({ spec }) => policyOf(spec).backup.schedule),
  ].find((pattern) => pattern !== undefined);
}

/** The commands with which one of these services dumps and restores the volume. */
export function dumpOf(services: Service[], name: string): Dump | undefined {
  for (const service of owningServices(services, name)) {
    const { dump } = policyOf(service.spec).backup;
    if (!dump || !mountsOf(service, name).includes(dump.mount)) continue;
    const { dumpCommand, restoreCommand, mount } = dump;
    const container = service.spec.task.container;
    return { serviceId: service.id, dumpCommand, restoreCommand, container, target: mount.target };
  }
  return undefined;
}

/** The continuous backup settings of the service whose database is in this volume or directory. */
export function continuousOf(services: Service[], name: string): ContinuousBackupSettings | undefined {
  for (const service of services) {
    const { continuous } = policyOf(service.spec).backup;
    // a run of `creel stack run` has the labels of the service that it copies
    if (!continuous || factsIn(service.spec.labels).runOf !== undefined) continue;
    const { database, synchronous, mount } = continuous;
    if (mountsOf(service, name).includes(mount))
      return { database, synchronous, container: service.spec.task.container };
  }
  return undefined;
}

/** The container and command that restore a dump. A restore command that is stored with the dump takes precedence. */
export function restorerOf(services: Service[], name: string): Dump | undefined {
  const container = writersOf(services, name)[0]?.spec?.task?.container;
  return dumpOf(services, name) ?? (container && { ...Dump.fromPartial({}), container });
}

/** Whether the dump covers the whole volume: no other mount writes to it or, if the dumped mount is a subpath, uses it at all. */
export function isWholeDump(
  { serviceId, container, target }: Dump,
  services: Service[],
  name: string,
): boolean {
  const isPart = container?.mounts.some((mount) => mount.target === target && mount.subpath !== "");
  const mountsTwice = (each: Service) => mountsOf(each, name).some((mount) => mount.target !== target);
  const others = services.filter((each) => each.id !== serviceId || mountsTwice(each));
  return (isPart ? others : writersOf(others, name)).length === 0;
}

/** Whether a name can come from a template, by the text around its placeholders. */
function matchesTemplate(template: string, name: string): boolean {
  return (
    name.startsWith(template.slice(0, template.indexOf("{{"))) &&
    name.endsWith(template.slice(template.lastIndexOf("}}") + 2))
  );
}
