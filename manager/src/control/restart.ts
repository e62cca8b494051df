// Stops, starts and restarts a service without changing its configuration or its rollback target.
import { CreelError, invalid } from "@creel/shared";
import type { ChangeRunState } from "@creel/shared/gen/cluster/v1/control.ts";
import { type Service, UpdateStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { putService } from "../orchestration/loops/actions.ts";
import { identityOf } from "../orchestration/loops/identity/policy.ts";
import { isJob, isUpdating, type StoreView, stackOf } from "../state/store/mod.ts";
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
  const conflict = (why: string) =>
    new CreelError("conflict", { message: `${name} cannot be ${verb}: ${why}` });
  // the remaining old tasks would get the spec that failed
  if (status?.state === "paused" && !status.restart)
    throw conflict(`its update failed; roll back with creel service rollback ${name}, or update it again`);
  if (isUpdating(service) && !status?.restart) throw conflict("it is being updated");
  const deployment = currentDeployment(view, stackOf(service));
  if (deployment)
    throw conflict(
      `deployment ${deployment.number} of its stack is in progress; wait for it, or run creel stack cancel ${deployment.stack}`,
    );
  return service;
}
