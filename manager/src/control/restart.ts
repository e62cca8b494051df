import { CreelError, invalid } from "@creel/shared";
import { UpdateStatus } from "@creel/shared/gen/cluster/v1/objects.ts";
import { currentDeployment } from "@creel/shared/kinds/deployment";
import { putService } from "../orchestration/loops/actions.ts";
import { isJob, isUpdating, stackOf } from "../state/store/mod.ts";
import type { Proposal, RequestContext } from "./proposal.ts";

/** Replaces a service's tasks without changing their configuration. `previousSpec`, the rollback target, is preserved. */
export function restartService(id: string, { view, clock }: RequestContext): Proposal {
  const existing = view.service(id);
  if (!existing?.spec?.task || !existing.meta) throw new CreelError("no_such_service", { id });
  const { spec, updateStatus: status } = existing;
  const { name } = spec;
  if (isJob(existing)) throw invalid(`${name} is a job: to run it again, use creel job run ${name}`);
  const conflict = (why: string) =>
    new CreelError("conflict", { message: `${name} cannot be restarted: ${why}` });
  // a restart would give the remaining old tasks the spec that failed
  if (status?.state === "paused" && !status.restart)
    throw conflict(`its update failed; roll back with creel service rollback ${name}, or update it again`);
  if (isUpdating(existing) && !status?.restart) throw conflict("it is being updated");
  const deployment = currentDeployment(view, stackOf(existing));
  if (deployment)
    throw conflict(
      `deployment ${deployment.number} of its stack is in progress; wait for it, or run creel stack cancel ${deployment.stack}`,
    );

  const task = { ...existing.spec.task, forceUpdate: existing.spec.task.forceUpdate + 1 };
  const updateStatus = UpdateStatus.fromPartial({
    state: "updating",
    message: "restart in progress",
    startedAt: clock.now(),
    restart: true,
  });
  const service = { ...existing, spec: { ...spec, task } };
  return { actions: [putService(service, updateStatus)], id, warnings: [] };
}
