// A new image may convert its data to a format that the old image cannot read, which makes an automatic rollback unsafe. That is
// decided once for each volume or directory, from the new tasks of all services that write to it.

import { type Service, type ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf } from "@creel/shared/kinds/deployment";
import { dataMounts, dataOfOtherImage } from "@creel/shared/mount-kinds";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { imageOf } from "@creel/shared/volume-mounts";
import { currentTasks } from "../../../diagnostics/causes/progress.ts";
import {
  acceptsTraffic,
  couldNotStart,
  hasFailed,
  isJob,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { type Round, serviceIn } from "../round.ts";

/** A service that the deployment has given a new spec. */
export interface UpdatedService {
  step: DeploymentStep;
  service: Service;
  before: ServiceSpec;
}

/** A volume or directory that a new image has inherited. */
export interface InheritedData {
  source: string;
  /** The new tasks of third-party images that may have started on it, except where the old image still serves from it. */
  writers: TaskRecord[];
  /** The user's own new image works on it, in all services that have one. */
  isInUse: boolean;
}

export function updatedServices({ view, deployment }: Round): UpdatedService[] {
  const { services } = contentOf(view, deployment.before);
  return deployment.steps.flatMap((step) => {
    const before = services.find(({ spec }) => spec?.name === step.service)?.spec;
    const service = view.serviceByName(step.service);
    if (!before || !service || step.attempts === 0) return [];
    // Restoring a job without a schedule would run it again.
    return !isJob(service) || hasSchedule(before) ? { step, service, before } : [];
  });
}

export function inheritedData(round: Round, services = updatedServices(round)): InheritedData[] {
  const uses = services.flatMap((each) =>
    dataOfOtherImage(each.before.task, each.service.spec.task).map((source) => ({ ...each, source })),
  );
  return [...Map.groupBy(uses, ({ source }) => source)].map(([source, users]) => {
    const tasksOf = (user: UpdatedService): TaskRecord[] =>
      currentTasks(round.view, user.service).filter((task) => !isReadByOldImage(round, user, source, task));
    const { own = [], others = [] } = Object.groupBy(users, (user) =>
      isOwn(round, user) ? "own" : "others",
    );
    return {
      source,
      writers: others.flatMap(tasksOf).filter((task) => mayHaveStarted(task) && !couldNotStart(task)),
      isInUse: !users.some((user) => isBroken(round, user)) && own.flatMap(tasksOf).some(acceptsTraffic),
    };
  });
}

/** Returns a volume or directory that may have been converted, and so prevents the service's rollback. */
export function convertedData(
  round: Round,
  user: UpdatedService,
  data = inheritedData(round, [user]),
): string | undefined {
  if (isOwn(round, user) && isBroken(round, user)) return undefined;
  const sources = dataOfOtherImage(user.before.task, user.service.spec.task);
  return data.find(
    ({ source, writers, isInUse }) =>
      sources.includes(source) && (isInUse || writers.some(({ dataUnchanged }) => !dataUnchanged)),
  )?.source;
}

/** Users are responsible for their own code's data, and reverting a rollback is no downgrade. Such a version stays only if it works. */
function isOwn(round: Round, { step, service }: UpdatedService): boolean {
  const { ownImage, buildInputs } = serviceIn(round, step.service);
  const asksForRollback =
    service.spec.update?.failureAction === "rollback" || round.deployment.rollbackTo > 0;
  return ownImage || buildInputs !== "" || asksForRollback;
}

function isBroken({ view }: Round, { step, service }: UpdatedService): boolean {
  const tasks = currentTasks(view, service);
  return step.state === "failed" || (tasks.some(hasFailed) && !tasks.some(acceptsTraffic));
}

/** Data is evidently still compatible if a task of the old image is serving from it on the writer's node. */
function isReadByOldImage(
  { view, deployment }: Round,
  { service, before }: UpdatedService,
  source: string,
  { nodeId }: TaskRecord,
): boolean {
  const isReader = (task: TaskRecord): boolean =>
    acceptsTraffic(task) &&
    task.nodeId === nodeId &&
    imageOf(task.spec) === imageOf(before.task) &&
    dataMounts(task.spec.container.mounts).some((mount) => mount.source === source);
  return (
    !isTemplate(source) &&
    deployment.steps
      .flatMap((step) => view.serviceByName(step.service) ?? [])
      .filter((each) => each.id === service.id || policyOf(each.spec).checks.length > 0)
      .some((each) => view.recordsOfService(each.id).some(isReader))
  );
}

/** A prepared task with the desired state RUNNING starts before the managers learn of it. */
const mayHaveStarted = ({ state, desiredState }: TaskRecord): boolean =>
  state > TaskState.TASK_STATE_READY ||
  (state === TaskState.TASK_STATE_READY && desiredState === TaskState.TASK_STATE_RUNNING);
