import { CreelError } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container, ContainerSpec, Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { sharedData } from "@creel/shared/mount-kinds";
import { mountText } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import { SERVICE_LABEL } from "@creel/shared/task-template";
import { isUsersLabel } from "@creel/shared/volume-mounts";
import type { Engine } from "../dependencies.ts";

/** Whether a container's task should keep running, is being stopped, or has ended. */
export type TaskIntent = "wanted" | "stopping" | "ended";

/** Throws unless this node has the volumes with the task's data: the engine would create empty ones. */
export async function checkVolumes(engine: Pick<Engine, "volumeCreatedAt">, task: Task): Promise<void> {
  for (const [name, expected] of Object.entries(task.volumes)) {
    const found = await engine.volumeCreatedAt(name);
    if (found === undefined || (expected !== 0 && found !== expected))
      throw new CreelError("volume_data_missing", { name });
  }
}

/** Applies the mounts' labels to the stack's existing volumes, since the engine sets labels only at creation. */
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
 * Explains why the container `id` must wait: an outgoing container that has not exited yet still writes to its data.
 * Empty if it may start. Tasks that should keep running do not block it, since they share the volume by the user's choice.
 */
export function volumeWaitReason(
  id: string,
  containers: Container[],
  intentOf: (container: Container) => TaskIntent,
): string {
  const own = containers.find((container) => container.id === id);
  const siblings = containers.filter(
    ({ spec }) => spec?.labels[SERVICE_LABEL] === own?.spec?.labels[SERVICE_LABEL],
  );
  for (const other of containers) {
    if (other === own || hasEnded(other)) continue;
    const mount = sharedData(own?.spec?.mounts, other.spec?.mounts).find(
      (each) => !hasShared(siblings, other, each),
    );
    if (!mount) continue;
    const intent = intentOf(other);
    // a created container may still be started until its task has ended
    if (intent === "stopping" || (intent === "ended" && other.state?.status !== "created"))
      return `waiting for ${mountText(mount)}, which ${other.name} uses until it has stopped`;
  }
  return "";
}

/**
 * Whether a container of `service` has used the volume concurrently with `other`, from another service, as a web server does
 * with its queue worker. The volume is then shared, rather than being handed over.
 */
function hasShared(service: Container[], other: Container, mount: Mount): boolean {
  if (other.state?.status !== "running" || service.includes(other)) return false;
  const since = BigInt(other.state.startedNanos);
  return service.some(
    ({ spec, state }) =>
      sharedData([mount], spec?.mounts).length > 0 &&
      (state?.status === "running" || BigInt(state?.finishedNanos ?? 0) > since),
  );
}

/** Whether the container has run, and does not run any more. */
export function hasEnded({ state }: Container): boolean {
  return state?.status === "exited" || state?.status === "dead";
}
