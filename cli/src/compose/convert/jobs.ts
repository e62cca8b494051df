import type { PolicySpec, Role } from "@creel/shared/policy";
import { policyOf } from "@creel/shared/policy";
import { labelsFor } from "@creel/shared/service-facts";
import { composeLabels } from "../../policy.ts";
import { dependenciesOf } from "../dependencies.ts";
import type { Model } from "../model.ts";
import type { StackServiceSpec } from "./specs.ts";

/** The conditions of `depends_on` as the API names them. */
export const CONDITIONS = {
  service_started: "started",
  service_healthy: "healthy",
  service_completed_successfully: "completed",
} as const;

/** The role that the policy gives a service of a compose file. */
export function roleOf(key: string, { services }: Model): Role {
  const { restart, deploy = {}, scale, expose, network_mode, ports = [], healthcheck } = services[key] ?? {};
  const spec: PolicySpec = {
    labels: composeLabels(services[key]),
    mode: deploy.mode?.endsWith("-job") ? { $case: "globalJob", value: {} } : undefined,
    endpoint: { ports: ports.map(({ target = 0, protocol = "" }) => ({ targetPort: target, protocol })) },
    task: { container: { healthcheck: { test: healthcheck?.test ?? [] } } },
  };
  const awaitedAs = Object.values(services).flatMap((other) => {
    const dependency = dependenciesOf(other, services).get(key);
    return dependency ? CONDITIONS[dependency.condition ?? "service_started"] : [];
  });
  const isSingle = !deploy.restart_policy && !deploy.mode && (deploy.replicas ?? scale ?? 1) === 1;
  const looksOneOff = restart === "no" && isSingle && !expose?.length && network_mode !== "host";
  return policyOf(spec, { awaitedAs, looksOneOff }).role;
}

/** Converts the spec to a job, unless the compose file already sets a job mode. */
export function applyJobMode(spec: StackServiceSpec, key: string, model: Model): void {
  const { deploy, scale } = model.services[key] ?? {};
  if (deploy?.mode?.endsWith("-job")) return;
  const count = deploy?.replicas ?? scale ?? 1;
  const task = spec.TaskTemplate;
  spec.Mode =
    deploy?.mode === "global"
      ? { GlobalJob: {} }
      : { ReplicatedJob: { MaxConcurrent: count, TotalCompletions: count } };
  Object.assign(spec.Labels, labelsFor({ isImpliedJob: true }));
  delete spec.UpdateConfig;
  delete spec.RollbackConfig;
  task.RestartPolicy ??= { Condition: "none" };
  // The image's health check is usually meant for its server, and would kill a long job.
  task.ContainerSpec.Healthcheck ??= { Test: ["NONE"] };
}
