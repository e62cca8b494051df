import type { Rotation } from "@creel/shared/api/secrets";
import type { Secret, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ClusterView } from "../backend/backend.ts";
import { fromMillis } from "../http/time.ts";
import { toServiceStatus } from "./service.ts";

/** The status of a secret's or config's last rotation, with the services that use it. */
export function toSecretRotation(object: Secret, kind: "secret" | "config", view: ClusterView): Rotation {
  const { rotation } = object;
  return {
    ID: object.id,
    Name: object.spec?.name ?? "",
    Revision: object.revision,
    From: rotation?.from,
    To: rotation?.to,
    State: rotation?.state ?? "",
    Message: rotation?.message || undefined,
    StartedAt: rotation && fromMillis(rotation.startedAt),
    CompletedAt: rotation?.completedAt ? fromMillis(rotation.completedAt) : undefined,
    Services: view
      .services()
      .filter((service) => revisionIn(service, object.id, kind) !== undefined)
      .map((service) => toProgress(service, revisionIn(service, object.id, kind)!, view)),
  };
}

function toProgress(service: Service, revision: number, view: ClusterView): Rotation["Services"][number] {
  const tasks = view.tasksOfService(service.id);
  const updated = tasks.filter(
    (task) =>
      task.specVersion === service.specVersion &&
      task.desiredState === TaskState.TASK_STATE_RUNNING &&
      task.status?.state === TaskState.TASK_STATE_RUNNING,
  );
  return {
    ID: service.id,
    Name: service.spec?.name ?? "",
    Revision: revision,
    UpdateState: service.updateStatus?.state || undefined,
    UpdatedTasks: updated.length,
    DesiredTasks: toServiceStatus(service, tasks, () => true).DesiredTasks,
  };
}

function revisionIn({ spec }: Service, id: string, kind: "secret" | "config"): number | undefined {
  const container = spec?.task?.container;
  const refs = kind === "secret" ? container?.secrets : container?.configs;
  return refs?.find((ref) => ref.id === id)?.revision;
}
