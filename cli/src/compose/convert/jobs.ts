import { SCALE_LABEL } from "@creel/shared/scale-labels";
import { labelsFor } from "@creel/shared/service-facts";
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

/** Whether others are to reach the service, or to rely on its health. */
function serves(key: string, model: Model): boolean {
  const { ports, healthcheck, labels, deploy } = model.services[key] ?? {};
  return (
    Boolean(ports?.length || healthcheck?.test?.length) ||
    conditionsOn(key, model).includes("service_healthy") ||
    Object.keys({ ...labels, ...deploy?.labels }).some((label) => /^(creel\.http|traefik)\./.test(label))
  );
}

/** Whether a task that ends with status 0 is done, as with docker compose: it has no restart policy, and is no server. */
export function mayEnd(key: string, model: Model): boolean {
  const { restart, deploy } = model.services[key] ?? {};
  return !restart && !deploy?.restart_policy && !serves(key, model);
}

/**
 * Whether a service runs once. `maybe`: only `restart: "no"` says so, which people also write for servers; those that
 * show it by ports, a health check or dependents stay what they are.
 */
export function runsOnce(key: string, model: Model): "yes" | "maybe" | "no" {
  const { restart, deploy, scale, expose, labels } = model.services[key]!;
  if (deploy?.mode?.endsWith("-job")) return "yes";
  const conditions = conditionsOn(key, model);
  const allLabels = Object.keys({ ...labels, ...deploy?.labels });
  const isCertain =
    conditions.includes("service_completed_successfully") || allLabels.includes("creel.schedule");
  const isServer =
    serves(key, model) || Boolean(expose?.length || model.services[key]?.network_mode === "host");
  const isAlone =
    conditions.length === 0 &&
    !deploy?.restart_policy &&
    !deploy?.mode &&
    !allLabels.some((label) => label.startsWith(SCALE_LABEL)) &&
    (deploy?.replicas ?? scale ?? 1) === 1;
  if (isCertain) return "yes";
  return restart === "no" && isAlone && !isServer ? "maybe" : "no";
}

/** Makes a service a job if it runs once. Returns as {@link runsOnce} does. */
export function useJobMode(spec: StackServiceSpec, key: string, model: Model): "yes" | "maybe" | "no" {
  const { deploy, scale } = model.services[key] ?? {};
  const isJob = runsOnce(key, model);
  if (isJob === "no" || deploy?.mode?.endsWith("-job")) return isJob;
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
  // The image's check is usually meant for the server in it, and would end a long job.
  task.ContainerSpec.Healthcheck ??= { Test: ["NONE"] };
  return isJob;
}
