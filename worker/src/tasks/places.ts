import { isCreelError, messageOf } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { classifyPath, dataMounts } from "@creel/shared/mount-kinds";
import { hasDriver } from "@creel/shared/owners";
import { accessOf, placeNameOf } from "@creel/shared/places";
import { isTemplate, policyOfTask } from "@creel/shared/policy";
import { expandName } from "@creel/shared/task-template";
import { labelOfUse, lastUseOf } from "../engine/volume-facts.ts";
import type { TaskEnvironment } from "./environment.ts";

/** An invalid path gets its own error when the container is created. */
const INVALID_PATH = ["ENAMETOOLONG", "ELOOP", "ERR_INVALID_ARG_VALUE"];

/** Records and checks the disk behind each mount. Returns why one of them cannot be used, if any. */
export async function checkMountDisks(
  { places, context }: TaskEnvironment,
  mounts: Mount[],
  task?: Task,
): Promise<string | undefined> {
  const policy = task && policyOfTask(task);
  if (!places || policy?.data.isCache) return undefined;
  const user = task && { serviceId: task.serviceId, hasStandby: policy?.standby !== undefined };
  for (const mount of mounts) {
    const name = nameOf(context, mount, task);
    try {
      if (name !== undefined) await places.require(name, accessOf(mount), user);
    } catch (error) {
      if (isCreelError(error, "place_unavailable")) return error.message;
      if (!INVALID_PATH.includes((error as NodeJS.ErrnoException).code ?? ""))
        return `cannot check the disk of ${name}: ${messageOf(error)}`;
    }
  }
  return undefined;
}

/** Marks the data that a started task writes, if backups or standby copies can have it. */
export async function markMountedData(
  { places, markData, context, logger, signal }: TaskEnvironment,
  task: Task,
): Promise<void> {
  if (!places || !markData || policyOfTask(task).data.isCache) return;
  for (const mount of dataMounts(task.spec.container.mounts)) {
    const name = nameOf(context, mount, task);
    if (name === undefined || classifyPath(name).isProtected) continue;
    try {
      const path = await places.localPathOf(name);
      if (path !== undefined) await markData(path, signal);
    } catch (error) {
      // its first copy marks it too
      logger.debug({ name, error: messageOf(error) }, "cannot mark a task's data");
    }
  }
}

/** Records a started task's service on the volumes with its data, so that they are kept if the managers forget it. */
export async function labelUsedVolumes(
  { engine, context, logger }: TaskEnvironment,
  task: Task,
): Promise<void> {
  for (const mount of policyOfTask(task).data.volumes) {
    const name = nameOf(context, mount, task);
    try {
      const volume = name === undefined ? undefined : await engine.findVolume(name);
      if (!volume || hasDriver(volume.driver, volume.options)) continue;
      const use = { serviceId: task.serviceId, since: task.meta?.createdAt ?? 0 };
      if (lastUseOf(volume)?.serviceId !== use.serviceId)
        await engine.labelVolume(volume.name, labelOfUse(volume, use));
    } catch (error) {
      logger.warn({ name, error: messageOf(error) }, "cannot label a task's volume");
    }
  }
}

function nameOf(
  context: TaskEnvironment["context"],
  mount: Mount,
  task: Task | undefined,
): string | undefined {
  if (!task || !isTemplate(mount.source)) return placeNameOf(mount);
  try {
    return placeNameOf({ ...mount, source: expandName(mount.source, context(task), "mount source") });
  } catch {
    // Creating the container reports an invalid template.
    return undefined;
  }
}
