// Docker reports a container with the defaults of its image and its daemon. A service must get them too before the two are compared.

import { posix } from "node:path";
import { type ContainerSpec, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Healthcheck, ContainerSpec as ImageSpec } from "@creel/shared/gen/engine/v1/container.ts";

const DEFAULTS = { shmSize: 64 << 20, graceMs: 10_000, maxPids: 4 << 20 };
const LOCAL_LOGS = ["", "json-file", "local"];
/** Matches labels that Docker sets itself, and Creel's own settings. */
const ENGINE_LABEL = /^(com\.docker|desktop\.docker|creel)\./;
const PLACEHOLDER = /\{\{-?\s*\.(Task|Service|Node)\./;

/**
 * Normalizes a spec: applies its image's defaults, and omits the fields that the migration of data and
 * secrets compares separately.
 */
export function effectiveSpec(spec: ServiceSpec, image: ImageSpec, wanted: ServiceSpec): ServiceSpec {
  const { container, limits, logDriver } = spec.task;
  const { command, args, runOptions, privileged } = container;
  const hasEntrypoint = command.length > 0 || (runOptions?.clearEntrypoint && image.entrypoint.length > 0);
  const labels = Object.entries({ ...image.labels, ...container.labels });
  const onlyHost = (mode: string): string => (mode === "host" ? mode : "");
  const ports = (spec.endpoint?.ports ?? []).map(({ hostIp, publishedPort, targetPort, protocol }) => ({
    hostIp: ["0.0.0.0", "::"].includes(hostIp) ? "" : hostIp,
    publishedPort,
    targetPort,
    protocol: protocol || "tcp",
  }));
  return ServiceSpec.fromPartial({
    ...spec,
    exposed: undefined,
    endpoint: { ports: [...new Map(ports.map((port) => [JSON.stringify(port), port])).values()] },
    task: {
      ...spec.task,
      limits: { ...limits, pidsLimit: limits && limits.pidsLimit > 0 ? limits.pidsLimit : DEFAULTS.maxPids },
      logDriver: LOCAL_LOGS.includes(logDriver?.name ?? "") ? undefined : logDriver,
      container: {
        ...container,
        command: hasEntrypoint ? command : image.entrypoint,
        args: args.length > 0 || hasEntrypoint ? args : image.cmd,
        env: variablesOf([...image.env, ...container.env], wanted.task.container),
        labels: Object.fromEntries(labels.filter(([name]) => !ENGINE_LABEL.test(name))),
        dir: posix.resolve("/", container.dir || image.workingDir),
        user: container.user || image.user,
        stopSignal: container.stopSignal || image.stopSignal,
        stopGracePeriod: container.stopGracePeriod || DEFAULTS.graceMs,
        healthcheck: spec.mode?.$case.endsWith("Job") ? undefined : healthcheckOf(container, image),
        hosts: container.hosts.toSorted(),
        init: container.init || undefined,
        capAdd: capabilities(container.capAdd),
        capDrop: capabilities(container.capDrop, capabilities(container.capAdd)),
        seccomp: privileged ? "" : container.seccomp.replace(/\s/g, ""),
        unmaskPaths: privileged || container.unmaskPaths,
        shmSize: container.shmSize || DEFAULTS.shmSize,
        pidMode: onlyHost(container.pidMode),
        ipcMode: onlyHost(container.ipcMode),
        mounts: mountPoints(container, image),
        sent: undefined,
        runOptions: Object.fromEntries(
          Object.entries({
            ...runOptions,
            clearEntrypoint: false,
            // Docker discards these if the kernel lacks them
            memorySwap: 0,
            memorySwappiness: 0,
            oomKillDisable: false,
          }).filter(([, value]) => value),
        ),
      },
    },
  });
}

/** Later variables override earlier ones. Variables that differ between tasks are omitted. */
function variablesOf(lines: string[], wanted: ContainerSpec): string[] {
  const nameOf = (line: string): string => line.split("=", 1)[0] ?? "";
  const byName = new Map(lines.map((line) => [nameOf(line), line.replaceAll('{{"{{"}}', "{{")]));
  for (const line of wanted.env) if (PLACEHOLDER.test(line)) byName.delete(nameOf(line));
  return [...byName.values()].filter((line) => line.includes("="));
}

function healthcheckOf({ healthcheck }: ContainerSpec, image: ImageSpec): Partial<Healthcheck> | undefined {
  const test = healthcheck?.test.length ? healthcheck.test : image.healthcheck?.test;
  if (!test?.length || test[0] === "NONE") return undefined;
  const given = Object.entries(healthcheck ?? {}).filter(([, value]) => value);
  return { ...image.healthcheck, ...Object.fromEntries(given), test };
}

function capabilities(names: string[], except: string[] = []): string[] {
  const plain = names.map((name) => name.toUpperCase().replace(/^CAP_/, ""));
  const left = [...new Set(plain)].filter((name) => !except.includes(name));
  return left.includes("ALL") ? ["ALL"] : left;
}

/**
 * Returns only the targets, since sources change in a migration. Compose mounts secrets and configs, and the
 * API socket may become `use_api_socket`.
 */
function mountPoints(
  { mounts, sent, secrets, configs }: ContainerSpec,
  image: ImageSpec,
): { target: string; readOnly: boolean }[] {
  const all = [...image.mounts, ...(sent?.files ?? []), ...mounts];
  const points = new Map(all.map(({ target, readOnly }) => [posix.resolve("/", target), readOnly]));
  for (const { file } of secrets) points.delete(posix.resolve("/run/secrets", file?.name ?? ""));
  for (const { file } of configs) points.delete(posix.resolve("/", file?.name ?? ""));
  return [...points]
    .filter(([target]) => !target.endsWith("/docker.sock"))
    .map(([target, readOnly]) => ({ target, readOnly }));
}
