import type { VolumeFacts } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import { boundDirectoryOf } from "@creel/shared/mount-kinds";
import { driverDigest, hasDriver } from "@creel/shared/owners";
import { STACK_LABEL, STACK_NAME } from "@creel/shared/stack";
import { ANONYMOUS_LABEL, REPLACED_LABEL } from "@creel/shared/volume-mounts";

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
    withDriver: withDriver.map(({ name }) => name),
    directories: Object.fromEntries(
      withDriver.map((volume) => [volume.name, boundDirectoryOf(volume)]).filter(([, path]) => path),
    ),
    drivers: Object.fromEntries(
      withDriver.map(({ name, driver, options }) => [name, driverDigest(driver, options)]),
    ),
  };
}
