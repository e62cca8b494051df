// A new image may convert its data to a format that the old image cannot read, as a database does in a major upgrade. A failed
// deployment must therefore not roll a service back by itself onto data that may have been converted.
//
// The question is asked of each volume or directory, not of each service: if two services write to one volume, the new tasks of
// either can convert it for both. The evidence that is needed depends on whose image it is:
//
// | the new image                      | the data counts as converted                                               |
// |------------------------------------|----------------------------------------------------------------------------|
// | is a third party's                 | once a new task may have started, until its node reports no file changed   |
// | is the user's own (see `isOwn`)    | while a new task gets traffic, and no updated service on the data is broken |
//
// In both cases, a new task does not count while a task of the old image serves from the same data on its node.

import { type Service, type ServiceSpec, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { DeploymentStep } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf } from "@creel/shared/kinds/deployment";
import { dataMounts, dataOfOtherImage } from "@creel/shared/mount-kinds";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { hasSchedule } from "@creel/shared/schedule";
import { imageOf } from "@creel/shared/volume-mounts";
import { currentTasks } from "../../../../diagnostics/causes/progress.ts";
import {
  acceptsTraffic,
  couldNotStart,
  hasFailed,
  isJob,
  type TaskRecord,
} from "../../../../state/store/mod.ts";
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
  /** The new tasks of third-party images that may have started on it. */
  writers: TaskRecord[];
  /** A new task of the user's own image gets traffic, and none of the services whose new image has the data is broken. */
  isUsedByOwnImage: boolean;
}

/** The services that a rollback of the deployment would give their previous spec. */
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

/** The data that these services have passed from their old image to a different one. */
export function inheritedData(round: Round, services = updatedServices(round)): InheritedData[] {
  const sources = new Set(services.flatMap(inheritedSources));
  return [...sources].map((source) => {
    const users = services.filter((each) => inheritedSources(each).includes(source));
    return assessData(round, source, users);
  });
}

function inheritedSources({ before, service }: UpdatedService): string[] {
  return dataOfOtherImage(before.task, service.spec.task);
}

/** Collects the evidence on one volume or directory from the new tasks of all its `users`. */
function assessData(round: Round, source: string, users: UpdatedService[]): InheritedData {
  const newTasksOf = (user: UpdatedService): TaskRecord[] =>
    currentTasks(round.view, user.service).filter((task) => !isReadByOldImage(round, user, source, task));
  const ownTasks = users.filter((user) => isOwn(round, user)).flatMap(newTasksOf);
  const thirdPartyTasks = users.filter((user) => !isOwn(round, user)).flatMap(newTasksOf);
  return {
    source,
    writers: thirdPartyTasks.filter((task) => mayHaveStarted(task) && !couldNotStart(task)),
    isUsedByOwnImage: ownTasks.some(acceptsTraffic) && !users.some((user) => isBroken(round, user)),
  };
}

/** Returns a volume or directory that may have been converted, and so prevents the service's rollback. */
export function convertedData(
  round: Round,
  user: UpdatedService,
  data = inheritedData(round, [user]),
): string | undefined {
  if (isOwn(round, user) && isBroken(round, user)) return undefined;
  const sources = inheritedSources(user);
  return data.find((each) => sources.includes(each.source) && mayBeConverted(each))?.source;
}

function mayBeConverted({ writers, isUsedByOwnImage }: InheritedData): boolean {
  return isUsedByOwnImage || writers.some(({ dataUnchanged }) => !dataUnchanged);
}

/**
 * Whether the user answers for what the new image does to the data, so that the data never keeps a broken version. That holds
 * for the user's own code, and for a service whose `failure_action` asks for a rollback. It also holds if the deployment is itself
 * a rollback, since undoing that returns to the newer image.
 */
function isOwn(round: Round, { step, service }: UpdatedService): boolean {
  const { ownImage, buildInputs } = serviceIn(round, step.service);
  const asksForRollback =
    service.spec.update?.failureAction === "rollback" || round.deployment.rollbackTo > 0;
  return ownImage || buildInputs !== "" || asksForRollback;
}

/** Whether the service's step has failed, or a new task has failed and none gets traffic. */
function isBroken({ view }: Round, { step, service }: UpdatedService): boolean {
  const tasks = currentTasks(view, service);
  return step.state === "failed" || (tasks.some(hasFailed) && !tasks.some(acceptsTraffic));
}

/**
 * Data is evidently still compatible if a task of the old image is serving from it on the writer's node. That task may belong to
 * another service of the deployment, if the service has checks. A templated source proves nothing, since each task may have its own.
 */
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
