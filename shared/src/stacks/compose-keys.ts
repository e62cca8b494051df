// Translates the API fields that a deployment changes into compose file keys.

import { byOption } from "../api/service-options.ts";
import type { ServiceSpec } from "../gen/creel/cluster/v1/objects.ts";

const MAX_NAMED = 20;
const CONTAINER = "TaskTemplate.ContainerSpec.";

/** Maps an API field prefix to a compose section. The rest of the field name is appended in snake case. */
const SECTIONS: Record<string, string> = {
  UpdateConfig: "deploy.update_config",
  RollbackConfig: "deploy.rollback_config",
  "TaskTemplate.RestartPolicy": "deploy.restart_policy",
  "TaskTemplate.Placement": "deploy.placement",
};

/** Maps an API field prefix to its key, where that is not simply the last name segment in snake case. */
const KEYS: Record<string, string> = {
  "Mode.Replicated": "deploy.replicas",
  Mode: "deploy.mode",
  MayEnd: "restart",
  Exposed: "expose",
  "EndpointSpec.Mode": "deploy.endpoint_mode",
  "TaskTemplate.RestartPolicy.Condition": "restart",
  "TaskTemplate.Placement.Platforms": "platform",
  "TaskTemplate.Resources.Limits": "deploy.resources.limits",
  "TaskTemplate.Resources.Reservations": "deploy.resources.reservations",
  "TaskTemplate.LogDriver": "logging",
  "TaskTemplate.HostNetwork": "network_mode",
  ...Object.fromEntries(
    Object.entries({
      Command: "entrypoint",
      Args: "command",
      Dir: "working_dir",
      Groups: "group_add",
      OpenStdin: "stdin_open",
      Mounts: "volumes",
      SentFiles: "volumes",
      Hosts: "extra_hosts",
      DNSConfig: "dns",
      CapabilityAdd: "cap_add",
      CapabilityDrop: "cap_drop",
      ...byOption(({ name, composeKey }) => [name, composeKey]),
      StopGracePeriodNanos: "stop_grace_period",
      NoNewPrivileges: "security_opt",
      Seccomp: "security_opt",
      UnmaskPaths: "security_opt",
      ApparmorDisabled: "security_opt",
      SelinuxLabel: "security_opt",
    }).map(([field, key]) => [CONTAINER + field, key]),
  ),
};

/** The irregular keys of `RunOptions` fields. */
const RUN_OPTIONS: Record<string, string> = {
  cpusetCpus: "cpuset",
  memoryReservation: "mem_reservation",
  memorySwap: "memswap_limit",
  memorySwappiness: "mem_swappiness",
  utsMode: "uts",
  cgroupnsMode: "cgroup",
  clearEntrypoint: "entrypoint",
  noNetwork: "network_mode",
  networkOf: "network_mode",
  pidOf: "pid",
  ipcOf: "ipc",
  apiSocket: "use_api_socket",
};

/** The fields whose changed entries are listed individually. */
const ENTRIES: Record<string, (spec: ServiceSpec) => [key: string, value: unknown][]> = {
  Labels: ({ labels }) => ownLabels(labels).map(([name, value]) => [`deploy.labels.${name}`, value]),
  [`${CONTAINER}Labels`]: ({ task }) =>
    ownLabels(task?.container?.labels).map(([name, value]) => [`labels.${name}`, value]),
  [`${CONTAINER}Env`]: ({ task }) =>
    (task?.container?.env ?? []).map((entry) => [`environment.${entry.split("=", 1)[0]}`, entry]),
  [`${CONTAINER}RunOptions`]: ({ task }) =>
    Object.entries(task?.container?.runOptions ?? {}).map(([name, value]) => [
      RUN_OPTIONS[name] ?? (name.startsWith("blkio") ? "blkio_config" : snakeCase(name)),
      value,
    ]),
};

const ownLabels = (labels: Record<string, string> = {}): [string, string][] =>
  Object.entries(labels).filter(([name]) => !name.startsWith("com.docker.stack."));

const snakeCase = (name: string): string => name.replace(/(?<=[a-z])(?=[A-Z])/g, "_").toLowerCase();

/**
 * Replaces the API fields in a change's details with compose keys, such as `environment.DEBUG`. Values are never included,
 * except the number of replicas, since a deployment undoes a manual scale.
 */
export function composeKeys(details: string[], after: ServiceSpec, before: ServiceSpec): string[] {
  const keys = [...new Set(details.flatMap((detail) => keysOf(detail, after, before)))];
  return keys.length > MAX_NAMED ? [...keys.slice(0, MAX_NAMED), `${keys.length - MAX_NAMED} more`] : keys;
}

function keysOf(detail: string, after: ServiceSpec, before: ServiceSpec): string[] {
  const isField = /^[A-Z][\w.]*$/.test(detail);
  if (!isField) return [detail];
  const entries = ENTRIES[detail];
  if (entries) return differing(entries(after), entries(before));
  const isWithin = (name: string) => `${detail}.`.startsWith(`${name}.`);
  const [from, to] = [before, after].map(({ mode }) =>
    mode?.$case === "replicated" ? mode.value.replicas : undefined,
  );
  if (isWithin("Mode.Replicated") && from !== undefined && to !== undefined)
    return [`deploy.replicas from ${from} to ${to}`];
  const key = Object.entries(KEYS).find(([name]) => isWithin(name));
  if (key) return [key[1]];
  const section = Object.entries(SECTIONS).find(([name]) => isWithin(name));
  if (section) return [section[1] + snakeCase(detail.slice(section[0].length))];
  return [snakeCase(detail.slice(detail.lastIndexOf(".") + 1))];
}

function differing(a: [string, unknown][], b: [string, unknown][]): string[] {
  const byKey = (entries: [string, unknown][]) => {
    const given = entries.filter(([, value]) => value !== undefined && JSON.stringify(value) !== "[]");
    return new Map([...Map.groupBy(given, ([key]) => key)].map(([key, all]) => [key, JSON.stringify(all)]));
  };
  const [left, right] = [byKey(a), byKey(b)];
  return [...new Set([...left.keys(), ...right.keys()])]
    .filter((key) => left.get(key) !== right.get(key))
    .sort();
}
