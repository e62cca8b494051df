// Stops, starts and restarts a service without changing its configuration or its rollback target.

import { CreelError, conflict, invalid, newId } from "@creel/shared";
import type { ChangeRunState, RestartReplica } from "@creel/shared/gen/cluster/v1/control.ts";
import { CauseKind, type Service, TaskState, UpdateStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { canaryObstacle, isHolding } from "@creel/shared/kinds/canary";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { createTasks, newCause, putService, stopTasks } from "../orchestration/loops/actions.ts";
import { identityOf } from "../orchestration/loops/identity/policy.ts";
import { memberWait, missingText } from "../orchestration/loops/member-stops.ts";
import { slotsOf } from "../orchestration/loops/slots.ts";
import { hasTwoVersions } from "../state/feature-state/mod.ts";
import { isJob, isReplicated, isUpdating, isWanted, type StoreView, stackOf } from "../state/store/mod.ts";
import type { Proposal, RequestContext } from "./proposal.ts";

/** Replaces a service's tasks, and with `keepsContainers` restarts their containers instead of creating new ones. */
export function restartService(
  id: string,
  { view, clock }: RequestContext,
  keepsContainers = false,
): Proposal {
  const existing = settledService(view, id, "restarted");
  const { spec, specVersion, updateStatus: status } = existing;
  const task = { ...spec.task, forceUpdate: spec.task.forceUpdate + 1 };
  const updateStatus = UpdateStatus.fromPartial({
    state: "updating",
    message: "restart in progress",
    startedAt: clock.now(),
    restart: true,
  });
  if (keepsContainers && identityOf(view, existing).container.isKept)
    updateStatus.keptVersion = status?.keptVersion ?? specVersion;
  const service = { ...existing, spec: { ...spec, task }, stopped: undefined };
  return { actions: [putService(service, updateStatus)], id, warnings: [] };
}

/** Stops a replica's task, and creates the one that starts after it. A replica that has exited starts again. */
export function restartReplica(
  { id, slot }: RestartReplica,
  { view, clock, random }: RequestContext,
): Proposal {
  const service = settledService(view, id, "restarted");
  const { name } = service.spec;
  const refuse = (why: string) => conflict(`${name}.${slot} cannot be restarted: ${why}`);
  if (isUpdating(service)) throw refuse("its service is being restarted");
  if (service.stopped) throw refuse(`its service is stopped; start it with creel restart ${name}`);
  const tasks = (isReplicated(service) && slotsOf(view, service).get(slot)) || [];
  if (!tasks.some(({ desiredState }) => desiredState < TaskState.TASK_STATE_REMOVE))
    throw invalid(`${name} has no replica ${slot}: see creel service ps ${name}`);
  const wanted = tasks.filter(isWanted);
  for (const wait of wanted.map((task) => memberWait(view, task, clock.now())))
    if (wait?.code === "missing")
      throw refuse(
        `${missingText(service, wait.slots)}; to stop it anyway, use creel kill --signal TERM ${name}.${slot}`,
      );
  const cause = newCause(CauseKind.CAUSE_UPDATE, { detail: "the replica was restarted" });
  const next = { id: newId(random), slot, nodeId: "", desiredState: TaskState.TASK_STATE_READY };
  return { actions: [...stopTasks(wanted, cause), ...createTasks(id, [next], cause)], id, warnings: [] };
}

/** `stop`, `start` and `restart` as in Compose: the containers stay, and so does the number of replicas. */
export function changeRunState({ id, action }: ChangeRunState, context: RequestContext): Proposal {
  if (action === "restart") return restartService(id, context, true);
  const existing = settledService(context.view, id, action === "stop" ? "stopped" : "started");
  const change =
    action === "stop" ? { stopped: true } : { stopped: undefined, startedAt: context.clock.now() };
  return { actions: [putService({ ...existing, ...change }, existing.updateStatus)], id, warnings: [] };
}

/** Throws unless the service is a long-running one whose next tasks would be like its current ones. */
function settledService(view: StoreView, id: string, verb: string): Service {
  const service = view.service(id);
  if (!service) throw new CreelError("no_such_service", { id });
  const { spec, updateStatus: status } = service;
  const { name } = spec;
  if (isJob(service))
    throw invalid(
      verb === "stopped"
        ? `${name} is a job: to suspend its schedule, use creel job pause ${name}`
        : `${name} is a job: to run it again, use creel job run ${name}`,
    );
  const refuse = (why: string) => conflict(`${name} cannot be ${verb}: ${why}`);
  // the remaining old tasks would get the spec that failed
  if (status?.state === "paused" && !status.restart)
    throw refuse(`its update failed; roll back with creel service rollback ${name}, or update it again`);
  if (hasTwoVersions(view, service)) throw refuse(canaryObstacle(stackOf(service)));
  if (isUpdating(service) && !status?.restart) throw refuse("it is being updated");
  const deployment = currentDeployment(view, stackOf(service));
  if (deployment && !isHolding(deployment))
    throw refuse(
      `deployment ${deployment.number} of its stack is in progress; wait for it, or run creel stack cancel ${deployment.stack}`,
    );
  return service;
}
