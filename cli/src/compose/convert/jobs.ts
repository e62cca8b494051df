import { IMPLIED_JOB_LABEL } from "@creel/shared/stack";
import { dependenciesOf } from "../dependencies.ts";
import type { Model } from "../model.ts";
import type { StackServiceSpec } from "./specs.ts";

/** The conditions with which other services wait for this one. */
export function conditionsOn(key: string, { services }: Model): string[] {
  return Object.values(services).flatMap((other) => {
    const dependency = dependenciesOf(other, services).get(key);
    return dependency ? (dependency.condition ?? "service_started") : [];
  });
}

/**
 * Makes a service a job if it runs once. `maybe`: only `restart: "no"` says so, which people also write for servers; those that
 * show it by ports, a health check or dependents stay what they are.
 */
export function useJobMode(spec: StackServiceSpec, key: string, model: Model): "yes" | "maybe" | "no" {
  const { restart, deploy, scale, ports, expose, healthcheck, labels, network_mode } = model.services[key]!;
  if (deploy?.mode?.endsWith("-job")) return "yes";
  const conditions = conditionsOn(key, model);
  const allLabels = Object.keys({ ...labels, ...deploy?.labels });
  const isCertain =
    conditions.includes("service_completed_successfully") || allLabels.includes("creel.schedule");
  const isServer =
    Boolean(ports?.length || expose?.length || healthcheck?.test?.length || network_mode === "host") ||
    conditions.includes("service_healthy") ||
    allLabels.some((label) => /^(creel\.http|traefik)\./.test(label));
  const isAlone =
    conditions.length === 0 &&
    !deploy?.restart_policy &&
    !deploy?.mode &&
    (deploy?.replicas ?? scale ?? 1) === 1;
  if (!isCertain && !(restart === "no" && isAlone && !isServer)) return "no";

  const count = deploy?.replicas ?? scale ?? 1;
  const task = spec.TaskTemplate;
  spec.Mode =
    deploy?.mode === "global"
      ? { GlobalJob: {} }
      : { ReplicatedJob: { MaxConcurrent: count, TotalCompletions: count } };
  spec.Labels[IMPLIED_JOB_LABEL] = "true";
  delete spec.UpdateConfig;
  delete spec.RollbackConfig;
  task.RestartPolicy ??= { Condition: "none" };
  // The image's check is usually meant for the server in it, and would end a long job.
  task.ContainerSpec.Healthcheck ??= { Test: ["NONE"] };
  return isCertain ? "yes" : "maybe";
}
