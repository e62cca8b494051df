// A server that exits with 0 stays stopped under `restart: on-failure`, and may do so without a restart policy.

import { minOf } from "@creel/shared";
import { type Service, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { StackService } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { contentOf, deploymentsOf } from "@creel/shared/kinds/deployment";
import { contextIn, policyOf } from "@creel/shared/policy";
import { restartConditionOf } from "@creel/shared/stack";
import {
  type DetectedProblem,
  type DiagnosticContext,
  serviceSubject,
} from "../../../diagnostics/causes/problem.ts";
import { ALERT_DELAY_MS, type ServiceHealth } from "../../../diagnostics/status/services.ts";
import { endedWithin } from "../../../orchestration/loops/restart-policy.ts";
import { slotsOf } from "../../../orchestration/loops/slots.ts";
import { hasListened } from "../../../state/serving/ports.ts";
import { isJob, isLive, type StoreView, stackOf, type TaskRecord } from "../../../state/store/mod.ts";

const restartsOnFailure = ({ spec }: Service): boolean => spec.task.restart?.condition === "on-failure";

/** The tasks of a server that have exited with 0 and were not replaced. `stack`: the services that may depend on it. */
export function exitedTasks(
  view: StoreView,
  service: Service | undefined,
  stack: StackService[],
): TaskRecord[] {
  if (!service || isJob(service) || restartConditionOf(service.spec) === "any") return [];
  const { role } = policyOf(service.spec, contextIn(stack, service.spec.name));
  const goesByRunTime = !role.isGuess || restartsOnFailure(service);
  const wasServer = (task: TaskRecord): boolean =>
    (role.kind !== "job" && hasListened(service, task)) ||
    (goesByRunTime && !endedWithin(task, role.doneWithinMs));
  return [...slotsOf(view, service).values()].flatMap((slot) => {
    const last = slot.at(-1);
    const hasExited =
      last?.state === TaskState.TASK_STATE_COMPLETE && last.desiredState !== TaskState.TASK_STATE_REMOVE;
    return hasExited && !slot.some(isLive) && wasServer(last) ? last : [];
  });
}

/** Reports servers that exited with code 0, and marks their entries in `services` as down or degraded. */
export function exitedServerProblems(
  { view }: DiagnosticContext,
  services: ServiceHealth[],
): DetectedProblem[] {
  return services.flatMap((health): DetectedProblem[] => {
    const { service, replicas, problems } = health;
    if (replicas.completed === 0 || problems.length > 0 || isJob(service) || !restartsOnFailure(service))
      return [];
    const deployment = deploymentsOf(view, stackOf(service)).at(-1);
    const exited = exitedTasks(view, service, deployment ? contentOf(view, deployment.content).services : []);
    if (exited.length === 0) return [];
    health.state = replicas.running === 0 ? "down" : "degraded";
    const { name } = service.spec;
    return [
      {
        ID: `service/${service.id}`,
        Kind: "replicas-missing",
        Severity: replicas.running === 0 ? "critical" : "warning",
        Subject: serviceSubject(service),
        Summary: `${replicas.running === 0 ? "" : "a replica of "}${name} has exited with code 0, and is not restarted`,
        since: minOf(exited.map(({ updatedAt }) => updatedAt)),
        alertDelay: ALERT_DELAY_MS,
        silencedWith: [stackOf(service) ?? name],
        causes: () => [
          `its restart policy is on-failure: start it with ${deployment ? "creel up" : `creel service update --force ${name}`}, or scale it to 0 if its work is done`,
        ],
      },
    ];
  });
}
