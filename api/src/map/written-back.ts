// Clients update a service by reading its spec, changing it and sending it back. The response has defaults that the stored spec
// lacks, and a client drops the fields that are newer than its API version. Neither is a change.

import type { ServiceBody } from "@creel/shared/api/service-spec";
import type { ServiceSpec, UpdateConfig } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isObject } from "@creel/shared/objects";
import { isBefore } from "../http/version.ts";
import { toServiceSpec } from "./service.ts";

const inContainer = (...names: string[]): string[] =>
  names.map((name) => `TaskTemplate.ContainerSpec.${name}`);

/** The fields of a service's spec that each version of Docker's API has added. */
const ADDED_FIELDS: Record<string, string[]> = {
  "1.25": [
    ...inContainer("TTY", "OpenStdin", "Hostname", "Hosts", "Groups", "DNSConfig", "Healthcheck", "Secrets"),
    ...inContainer("Mounts.TmpfsOptions"),
    "TaskTemplate.ForceUpdate",
    "UpdateConfig.Monitor",
    "UpdateConfig.MaxFailureRatio",
  ],
  "1.28": [...inContainer("ReadOnly", "StopSignal"), "RollbackConfig", "TaskTemplate.Placement.Preferences"],
  "1.29": ["UpdateConfig.Order", "RollbackConfig.Order", ...inContainer("Healthcheck.StartPeriod")],
  "1.30": [
    ...inContainer("Configs", "Privileges"),
    "TaskTemplate.Placement.Platforms",
    "TaskTemplate.Runtime",
  ],
  "1.32": ["TaskTemplate.Resources.Reservations.GenericResources"],
  "1.37": inContainer("Init"),
  "1.40": [...inContainer("Sysctls"), "TaskTemplate.Placement.MaxReplicas"],
  "1.41": [
    ...inContainer("CapabilityAdd", "CapabilityDrop", "Ulimits", "Mounts.BindOptions.NonRecursive"),
    "TaskTemplate.Resources.Limits.Pids",
  ],
  "1.42": inContainer("Mounts.BindOptions.CreateMountpoint"),
  "1.44": inContainer(
    "Privileges.Seccomp",
    "Privileges.AppArmor",
    "Privileges.NoNewPrivileges",
    "Healthcheck.StartInterval",
    "Mounts.BindOptions.ReadOnlyNonRecursive",
    "Mounts.BindOptions.ReadOnlyForceRecursive",
  ),
  "1.45": inContainer("Mounts.VolumeOptions.Subpath"),
  "1.46": inContainer("OomScoreAdj", "Mounts.TmpfsOptions.Options"),
  "1.48": inContainer("Mounts.ImageOptions"),
};

/** The body of an update, with the service's values for the omitted fields that the client's API version lacks. */
export function withNewerFields(body: ServiceBody, existing: ServiceSpec, version: string): ServiceBody {
  const paths = Object.entries(ADDED_FIELDS).flatMap(([since, added]) =>
    isBefore(version, since) ? added : [],
  );
  if (paths.length === 0) return body;
  const shown = toServiceSpec(existing, false);
  return paths.reduce((sent, path) => withField(sent, shown, path.split(".")) as ServiceBody, body);
}

/** A section that the client has removed stays removed. A mount is matched by its source and target. */
function withField(sent: unknown, shown: unknown, path: string[]): unknown {
  const [key, ...rest] = path;
  if (key === undefined) return sent ?? shown;
  if (Array.isArray(sent) && Array.isArray(shown))
    return sent.map((mount) => {
      const same = shown.find(({ Source, Target }) => Source === mount.Source && Target === mount.Target);
      return withField(mount, same, path);
    });
  return isObject(sent) && isObject(shown)
    ? { ...sent, [key]: withField(sent[key], shown[key], rest) }
    : sent;
}

/**
 * Removes the defaults that a response has filled in, where stating them would change the service's policy. A spec that was read
 * names its runtime; one that was generated from a file does not.
 */
export function dropShownDefaults(spec: ServiceSpec, body: ServiceBody, existing: ServiceSpec): void {
  if (!body.TaskTemplate?.Runtime) return;
  spec.update = withoutShownDefaults(spec.update, existing.update);
  spec.rollback = withoutShownDefaults(spec.rollback, existing.rollback);
  const { restart } = spec.task;
  // a response's restart policy always has `MaxAttempts`
  const isShown = typeof body.TaskTemplate.RestartPolicy?.MaxAttempts === "number";
  if (isShown && restart?.condition === "any" && !existing.task.restart?.condition) restart.condition = "";
}

function withoutShownDefaults(
  sent: UpdateConfig | undefined,
  stored: UpdateConfig | undefined,
): UpdateConfig | undefined {
  // a response has both
  if (!sent?.order || !sent.failureAction) return sent;
  const config = {
    ...sent,
    order: sent.order === "stop-first" && !stored?.order ? "" : sent.order,
    failureAction: sent.failureAction === "pause" && !stored?.failureAction ? "" : sent.failureAction,
    monitor: sent.monitor === 5_000 && !sent.monitorNanos && !stored?.monitor ? 0 : sent.monitor,
  };
  const { parallelism, ...others } = config;
  return !stored && parallelism === 1 && !Object.values(others).some(Boolean) ? undefined : config;
}
