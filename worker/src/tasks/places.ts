import { isCreelError, messageOf } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Mount } from "@creel/shared/gen/engine/v1/container.ts";
import { accessOf, placeNameOf } from "@creel/shared/places";
import { isTemplate, policyOfTask } from "@creel/shared/policy";
import { expandName } from "@creel/shared/task-template";
import type { TaskEnvironment } from "./environment.ts";

/** Records the places of the mounts, and returns why one of them cannot be used. */
export async function placeProblem(
  { places, context, logger }: TaskEnvironment,
  mounts: Mount[],
  task?: Task,
): Promise<string | undefined> {
  const policy = task && policyOfTask(task);
  if (!places || policy?.data.isCache) return undefined;
  const user = task && { serviceId: task.serviceId, hasStandby: policy?.standby !== undefined };
  for (const mount of mounts) {
    try {
      const source =
        task && isTemplate(mount.source)
          ? expandName(mount.source, context(task), "mount source")
          : mount.source;
      const name = placeNameOf({ ...mount, source });
      if (name !== undefined) await places.require(name, accessOf(mount), user);
    } catch (error) {
      if (isCreelError(error, "place_unavailable")) return error.message;
      // An invalid template or path gets its own error when the container is created.
      logger.warn({ source: mount.source, error: messageOf(error) }, "cannot check the disk of a mount");
    }
  }
  return undefined;
}
