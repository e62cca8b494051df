// A new image may convert its data to a format that the old image cannot read, which makes an automatic rollback unsafe.

import { type Service, type ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf } from "@creel/shared/kinds/deployment";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { dataOf, dataOfOtherImage, imageOf } from "@creel/shared/volume-mounts";
import { currentTasks } from "../../../diagnostics/causes/progress.ts";
import {
  acceptsTraffic,
  couldNotStart,
  isLive,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";

/** Returns a volume or directory that may have been converted, and so prevents a rollback to the spec `before`. */
export function convertedData(
  view: StoreView,
  deployment: Deployment,
  service: Service,
  before: ServiceSpec,
): string | undefined {
  const writers = possibleConverters(view, deployment, service);
  // Data is evidently still compatible if a task of the old image is serving from it.
  const readers = deployment.steps
    .flatMap((step) => view.serviceByName(step.service) ?? [])
    .filter((each) => each.id === service.id || policyOf(each.spec).checks.length > 0)
    .flatMap((each) => view.recordsOfService(each.id).filter(acceptsTraffic))
    .filter(({ spec }) => imageOf(spec) === imageOf(before.task));
  const isRead = (source: string, { nodeId }: TaskRecord): boolean =>
    !isTemplate(source) &&
    readers.some((each) => each.nodeId === nodeId && dataOf(each.spec).includes(source));
  return dataOfOtherImage(before.task, service.spec.task).find((source) =>
    writers.some((writer) => !isRead(source, writer)),
  );
}

/** A prepared task with the desired state RUNNING starts before the managers learn of it. */
const mayHaveStarted = ({ state, desiredState }: TaskRecord): boolean =>
  state > TaskState.TASK_STATE_READY ||
  (state === TaskState.TASK_STATE_READY && desiredState === TaskState.TASK_STATE_RUNNING);

function possibleConverters(view: StoreView, deployment: Deployment, service: Service): TaskRecord[] {
  const { name, update } = service.spec;
  const tasks = currentTasks(view, service);
  const isOwn = contentOf(view, deployment.content).services.some(
    (each) => each.spec.name === name && (each.ownImage || each.buildInputs !== ""),
  );
  // Users are responsible for their own code's data, and reverting a rollback is no downgrade. Such a version stays only if it
  // works.
  if (isOwn || update?.failureAction === "rollback" || deployment.rollbackTo > 0) {
    const hasFailed = deployment.steps.some((step) => step.service === name && step.state === "failed");
    return hasFailed
      ? []
      : tasks.filter((task) => isLive(task) && task.state === TaskState.TASK_STATE_RUNNING);
  }
  return tasks.filter((task) => mayHaveStarted(task) && !couldNotStart(task) && !task.dataUnchanged);
}
