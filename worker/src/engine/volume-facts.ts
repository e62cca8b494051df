import type { VolumeFacts, VolumeUse } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { boundDirectoryOf } from "@creel/shared/mount-kinds";
import { driverDigest, hasDriver } from "@creel/shared/owners";
import { STACK_LABEL, STACK_NAME } from "@creel/shared/stack";
import { ANONYMOUS_LABEL, REPLACED_LABEL, USED_LABEL } from "@creel/shared/volume-mounts";

/** Summarizes the volumes' stacks and drivers, from which the managers determine their owners, and which are former copies. */
export function volumeFacts(volumes: Volume[]): VolumeFacts {
  const stacks = volumes.map(({ name, labels }) => [name, labels[STACK_LABEL] ?? ""] as const);
  const withDriver = volumes.filter(({ driver, options }) => hasDriver(driver, options));
  return {
    stacks: Object.fromEntries(stacks.filter(([, stack]) => STACK_NAME.test(stack))),
    anonymous: volumes.filter(({ labels }) => ANONYMOUS_LABEL in labels).map(({ name }) => name),
    setAside: Object.fromEntries(
      volumes.flatMap(({ name, labels }) => (labels[REPLACED_LABEL] ? [[name, labels[REPLACED_LABEL]]] : [])),
    ),
    used: Object.fromEntries(volumes.map((each) => [each.name, lastUseOf(each)]).filter(([, use]) => use)),
    withDriver: withDriver.map(({ name }) => name),
    directories: Object.fromEntries(
      withDriver.map((volume) => [volume.name, boundDirectoryOf(volume)]).filter(([, path]) => path),
    ),
    drivers: Object.fromEntries(
      withDriver.map(({ name, driver, options }) => [name, driverDigest(driver, options)]),
    ),
  };
}

/** The label that records a use. It has the volume's creation time, so it does not count on a volume that inherits the labels. */
export function labelOfUse(
  { createdNanos }: Volume,
  { serviceId, since }: VolumeUse,
): Record<string, string> {
  return { [USED_LABEL]: `${createdNanos} ${serviceId} ${since}` };
}

/** Undefined if no task has had the volume as its data. */
export function lastUseOf({ labels, createdNanos }: Volume): VolumeUse | undefined {
  const [, created, serviceId = "", since] = /^(\d+) (\S+) (\d{1,15})$/.exec(labels[USED_LABEL] ?? "") ?? [];
  return created === createdNanos ? { serviceId, since: Number(since) } : undefined;
}
