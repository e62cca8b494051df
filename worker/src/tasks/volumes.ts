import { CreelError } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container, ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { STACK_LABEL } from "@creel/shared/stack";
import { SERVICE_LABEL } from "@creel/shared/task-template";
import { isUsersLabel, writtenVolumes } from "@creel/shared/volume-mounts";
import type { Engine } from "../dependencies.ts";

/** What a task's container is to do: run, end, or stay as it is because it has ended. */
export type Intent = "wanted" | "stopping" | "ended";

/** Throws unless this node has the volumes with the task's data: the engine would create empty ones. */
export async function checkVolumes(engine: Pick<Engine, "volumeCreatedAt">, task: Task): Promise<void> {
  for (const [name, expected] of Object.entries(task.volumes)) {
    const found = await engine.volumeCreatedAt(name);
    if (found === undefined || (expected !== 0 && found !== expected))
      throw new CreelError("volume_data_missing", { name });
  }
}

/** Gives a stack's own volumes the labels that these mounts have for them: the engine does so only when it creates one. */
export async function updateVolumeLabels(
  engine: Pick<Engine, "findVolume" | "labelVolume">,
  mounts: ContainerSpec["mounts"],
): Promise<void> {
  for (const { source, volumeLabels } of mounts) {
    const stack = volumeLabels[STACK_LABEL];
    const wanted = Object.entries(volumeLabels).filter(([name]) => isUsersLabel(name));
    if (!source || !stack || wanted.length === 0) continue;
    const labels = (await engine.findVolume(source))?.labels;
    if (labels?.[STACK_LABEL] === stack && wanted.some(([name, value]) => labels[name] !== value))
      await engine.labelVolume(source, Object.fromEntries(wanted));
  }
}

/**
 * Why the container `id` may not start yet: one of its volumes is written to by a container that is not wanted any more, but has
 * not ended. Empty if it may start. Wanted tasks share a volume because the user has asked for that.
 */
export function previousUserText(
  id: string,
  containers: Container[],
  intentOf: (container: Container) => Intent,
): string {
  const own = containers.find((container) => container.id === id);
  const volumes = writtenVolumes(own?.spec?.mounts);
  const siblings = containers.filter(
    ({ spec }) => spec?.labels[SERVICE_LABEL] === own?.spec?.labels[SERVICE_LABEL],
  );
  for (const other of containers) {
    if (other === own || hasEnded(other)) continue;
    const volume = writtenVolumes(other.spec?.mounts).find(
      (name) => volumes.includes(name) && !hasShared(siblings, other, name),
    );
    if (volume === undefined) continue;
    const intent = intentOf(other);
    // the start of a container may be under way until its task has ended
    if (intent === "stopping" || (intent === "ended" && other.state?.status !== "created"))
      return `waiting for volume ${volume}, which ${other.name} uses until it has stopped`;
  }
  return "";
}

/**
 * Whether one of a service's containers has used the volume beside this running one of another service, as a web server does with its
 * queue worker. Then the volume is not being handed over.
 */
function hasShared(service: Container[], other: Container, volume: string): boolean {
  if (other.state?.status !== "running" || service.includes(other)) return false;
  const since = BigInt(other.state.startedNanos);
  return service.some(
    ({ spec, state }) =>
      writtenVolumes(spec?.mounts).includes(volume) &&
      (state?.status === "running" || BigInt(state?.finishedNanos ?? 0) > since),
  );
}

/** Whether the container has run, and does not run any more. */
export function hasEnded({ state }: Container): boolean {
  return state?.status === "exited" || state?.status === "dead";
}
