// Enforces a deployer's restrictions that only the node can check, because templates and volume names are resolved here.
import { CreelError } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { hasDriver, isInOtherDomain } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import type { Engine } from "../dependencies.ts";

/**
 * Rejects a deployer's container if its host name or one of its volumes belongs to another stack. Also modifies `spec`: new
 * volumes get the stack's label.
 */
export async function checkLimits(
  engine: Pick<Engine, "findVolume">,
  task: Task,
  spec: ContainerSpec,
): Promise<void> {
  if (!task.limits) return;
  const denied = (what: string) => CreelError.withText("not_allowed", `permission denied: ${what}`);
  if (isInOtherDomain(spec.hostname, task.serviceLabels[STACK_LABEL]))
    throw denied(`the host name ${spec.hostname} is in the domain of another stack`);
  const sent = task.spec?.container?.sent?.files ?? [];
  for (const mount of spec.mounts) {
    if (!mount.readOnly || !task.limits.onlyRead.includes(mount.source)) continue;
    if (sent.some(({ target }) => target === mount.target))
      throw denied(`files are sent to the volume ${mount.source}, which is granted read-only`);
    // an empty volume would get the image's files, also through a mount that is read-only
    mount.noCopy = true;
  }
  for (const [i, { source, volumeDriver, volumeOptions }] of (task.spec?.container?.mounts ?? []).entries()) {
    const stack = task.limits.volumes[source];
    // only an admin can have chosen a driver
    if (typeof stack !== "string" || hasDriver(volumeDriver, volumeOptions)) continue;
    const mount = spec.mounts[i]!;
    const volume = await engine.findVolume(mount.source);
    if (!volume) {
      mount.volumeLabels = { ...mount.volumeLabels, [STACK_LABEL]: stack };
      continue;
    }
    const owner = volume.labels[STACK_LABEL] ?? stack;
    const grant = `deploy it again after an admin has run creel user grant USER --volume ${volume.name}`;
    if (owner !== stack) throw denied(`the volume ${volume.name} belongs to the stack ${owner}: ${grant}`);
    if (hasDriver(volume.driver, volume.options))
      throw denied(`the volume ${volume.name} has a plugin or a device on this node: ${grant}`);
  }
}
