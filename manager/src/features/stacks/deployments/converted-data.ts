// A new image may convert its data to a format that the old one cannot read. Going back would then make things worse.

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

/** A volume or folder because of which a failed deployment must not give the service the spec `before` again. */
export function convertedData(
  view: StoreView,
  deployment: Deployment,
  service: Service,
  before: ServiceSpec,
): string | undefined {
  const writers = possibleConverters(view, deployment, service);
  // The old image can read the data from which it still serves, as a site does beside its worker or its new version.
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

/** A prepared task that is told to run starts before the managers hear of that. */
const mayHaveStarted = ({ state, desiredState }: TaskRecord): boolean =>
  state > TaskState.TASK_STATE_READY ||
  (state === TaskState.TASK_STATE_READY && desiredState === TaskState.TASK_STATE_RUNNING);

function possibleConverters(view: StoreView, deployment: Deployment, service: Service): TaskRecord[] {
  const { name, update } = service.spec;
  const tasks = currentTasks(view, service);
  const isOwn = contentOf(view, deployment.content).services.some(
    (each) => each.spec.name === name && (each.ownImage || each.buildInputs !== ""),
  );
  // Users answer for the data of their own code, and undoing a rollback is no downgrade: such a version stays only if it works.
  if (isOwn || update?.failureAction === "rollback" || deployment.rollbackTo > 0) {
    const hasFailed = deployment.steps.some((step) => step.service === name && step.state === "failed");
    return hasFailed
      ? []
      : tasks.filter((task) => isLive(task) && task.state === TaskState.TASK_STATE_RUNNING);
  }
  return tasks.filter((task) => mayHaveStarted(task) && !couldNotStart(task) && !task.dataUnchanged);
}
