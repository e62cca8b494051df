import type { Deploy, UpdateConfig } from "../model.ts";
import { deviceRequests } from "./devices.ts";
import { integer, keyValueMap, list, number, object, oneOf, type Reader, text } from "./schema.ts";
import { cpuCount, duration, sizeText } from "./values.ts";

const ratio: Reader<number> = (node, scope) => {
  const value = number(node, scope);
  return value === undefined || (value >= 0 && value <= 1)
    ? value
    : scope.fail(node, "must be between 0 and 1");
};

const updateConfig = (...failureActions: string[]) =>
  object<UpdateConfig>({
    parallelism: integer(),
    delay: duration,
    failure_action: oneOf(...failureActions),
    monitor: duration,
    max_failure_ratio: ratio,
    order: oneOf("start-first", "stop-first"),
  });

/** Also accepts the values of `restart`, as docker compose does. */
const condition: Reader<string> = (node, scope) => {
  const value = oneOf("none", "on-failure", "any", "no", "always", "unless-stopped")(node, scope);
  if (value === "no") return "none";
  return value === "always" || value === "unless-stopped" ? "any" : value;
};

const genericResources = list(
  object({
    discrete_resource_spec: object({ kind: text, value: integer(1) }, { required: ["kind", "value"] }),
  }),
);

/** The key `deploy` of a service. */
export const deploy: Reader<Deploy> = object<Deploy>({
  mode: oneOf("replicated", "global", "replicated-job", "global-job"),
  replicas: integer(),
  labels: keyValueMap(""),
  endpoint_mode: oneOf("vip", "dnsrr"),
  update_config: updateConfig("continue", "pause", "rollback"),
  rollback_config: updateConfig("continue", "pause"),
  restart_policy: object({
    condition,
    delay: duration,
    max_attempts: integer(),
    window: duration,
  }),
  placement: object({
    constraints: list(text),
    preferences: list(object({ spread: text }, { required: ["spread"] })),
    max_replicas_per_node: integer(),
  }),
  resources: object({
    limits: object({ cpus: cpuCount, memory: sizeText, pids: integer() }),
    reservations: object({
      cpus: cpuCount,
      memory: sizeText,
      generic_resources: genericResources,
      devices: deviceRequests,
    }),
  }),
});
