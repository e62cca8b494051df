import { CreelError } from "@creel/shared";
import { sharedData } from "@creel/shared/mount-kinds";
import { mountText } from "@creel/shared/policy";
import { factsIn } from "@creel/shared/service-facts";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { ApiContext } from "../context.ts";

/**
 * Refuses to start the container of a task manually while another task writes to one of its volumes. The
 * agent would stop it, but only after it has opened the volume.
 */
export async function checkStartOfTask({ cluster, engine }: ApiContext, id: string): Promise<void> {
  if (cluster.local().state === "inactive") return;
  const { spec, state, name } = await engine.containers.inspect({ id });
  if (spec?.labels[TASK_LABEL] === undefined || state?.pid) return;
  // a one-off task shares the volumes of its service
  if (factsIn(spec.labels).runOf !== undefined && state?.status === "created") return;
  const { containers } = await engine.containers.list({ all: false, labels: { [TASK_LABEL]: "" } });
  for (const other of containers) {
    const [mount] = sharedData(spec.mounts, other.spec?.mounts);
    if (!mount) continue;
    const message = `${name} belongs to a task that does not run, and ${other.name} uses its ${mountText(mount)}: to restart a service, use creel service update --force`;
    throw new CreelError("volume_in_use", { message });
  }
}
