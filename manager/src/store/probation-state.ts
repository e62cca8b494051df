import { levelOf, PROBATION } from "@creel/shared/features";
import type { Node, Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Overlap, type Probation } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { DEPLOYMENTS, deploymentsOf } from "@creel/shared/kinds/deployment";
import { PROBATIONS } from "@creel/shared/kinds/probation";
import type { TaskRecord } from "./task-row.ts";
import { acceptsTraffic } from "./task-state.ts";
import type { StoreView } from "./view.ts";

/** The probation of the service's current version, also one that it has just passed. A rollback ends it. */
export function probationOf(view: StoreView, { id, spec, updateStatus }: Service): Probation | undefined {
  const probation = view.of(PROBATIONS).get(id);
  if (!probation || !updateStatus?.state.startsWith("rollback")) return probation;
  // a deployment that changes nothing tries the version to which the service has gone back
  const steps = view.of(DEPLOYMENTS).get(probation.deployment)?.steps ?? [];
  const isUnchanged = steps.some(({ service, changes }) => service === spec?.name && !changes);
  return isUnchanged && updateStatus.state === "rollback_completed" ? probation : undefined;
}

/** Whether a deployment finds the service with a version that has not passed its probation. */
export function wasUnproven(view: StoreView, { stack, number }: Deployment, serviceName: string): boolean {
  const last = deploymentsOf(view, stack)
    .filter((each) => each.number < number)
    .flatMap(({ steps }) => steps)
    .findLast(({ service, state }) => service === serviceName && state !== "skipped" && state !== "undone");
  return last !== undefined && last.state !== "done" && last.wasOnProbation;
}

/** Whether new tasks start beside the old ones. */
export function startsBeside({ overlap, baseline }: Probation): boolean {
  if (overlap !== Overlap.OVERLAP_IF_HTTP) return overlap === Overlap.OVERLAP_ALWAYS;
  return Object.values(baseline?.answers ?? {}).some(({ answers }) =>
    answers.some(({ status }) => status > 0),
  );
}

/** Whether old tasks stay although their replacements serve. */
export function keepsOld(probation: Probation | undefined): boolean {
  return probation !== undefined && startsBeside(probation) && !probation.passed && !probation.releasesOld;
}

/** Whether the node can send Creel's own requests to its tasks. */
export function canAskTasks(node: Node | undefined): boolean {
  return node !== undefined && Boolean(node.description?.proxyKey) && levelOf(node) >= PROBATION.level;
}

/** The tasks that get requests and connections. While old ones serve, a new one has to pass the comparison with them first. */
export function servingTasks(view: StoreView, service: Service): TaskRecord[] {
  const ready = view.recordsOfService(service.id).filter(acceptsTraffic);
  const probation = probationOf(view, service);
  const isOld = (task: TaskRecord) => task.specVersion !== service.specVersion;
  if (!probation?.hasChecks || probation.passed || !ready.some(isOld)) return ready;
  const admitted = new Set([...probation.earlier, ...probation.admitted]);
  return ready.filter((task) => isOld(task) || admitted.has(task.id) || !canAskTasks(view.node(task.nodeId)));
}

/** The earlier tasks that still have to be asked how they answer. */
export function baselineTasks(view: StoreView, service: Service, probation: Probation): TaskRecord[] {
  if (!probation.hasChecks || probation.baseline) return [];
  const earlier = new Set(probation.earlier);
  return view
    .recordsOfService(service.id)
    .filter((task) => earlier.has(task.id) && acceptsTraffic(task) && canAskTasks(view.node(task.nodeId)));
}
