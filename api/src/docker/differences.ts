// Compares a container of Docker with the service that replaces it, as a deployment compares two versions of a service.

import { posix } from "node:path";
import type { CreateContainer, HostConfig } from "@creel/shared/api/container-config";
import { composeKeys } from "@creel/shared/compose-keys";
import type { DockerContainer } from "@creel/shared/gen/cluster/v1/docker.ts";
import { type PortConfig, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { specDifferences } from "@creel/shared/spec-differences";
import { toContainerSpec } from "../map/container-spec.ts";
import { effectiveSpec } from "./effective-spec.ts";

/** The response of Docker's `GET /containers/ID/json`. */
export interface ContainerInspect {
  Config: CreateContainer;
  HostConfig: HostConfig;
  State: { Status: string; ExitCode: number; Health?: { Status: string } };
  NetworkSettings: { Networks: Record<string, { Aliases: string[] | null }> | null };
}

const DEFAULT_CPU_PERIOD = 100_000;
const CONDITIONS: Record<string, string> = { "": "none", no: "none", "on-failure": "on-failure" };

/**
 * The compose file keys in which the two differ. Only ports are shown with their values, since other values
 * may be secret.
 */
export function differingKeys(
  wanted: ServiceSpec,
  container: DockerContainer,
  networkName: (inDocker: string) => string,
): string[] {
  const image = toContainerSpec({ ...JSON.parse(container.imageConfig || "{}"), Image: "image" }, []);
  const after = effectiveSpec(wanted, image, wanted);
  const before = effectiveSpec(runningSpec(wanted, container, networkName), image, wanted);
  return composeKeys(specDifferences(after, before), after, before).map((key) =>
    key === "ports" ? `ports (${portsText(before)} becomes ${portsText(after)})` : key,
  );
}

function portsText({ endpoint }: ServiceSpec): string {
  const text = ({ hostIp, publishedPort, targetPort, protocol }: PortConfig): string =>
    `${hostIp || "0.0.0.0"}:${publishedPort || ""}:${targetPort}/${protocol}`;
  return endpoint?.ports.map(text).join(" ") || "none";
}

/** Removes the fields that Docker adds to a container, but would reject in a create request. */
function requestOf({ Config, HostConfig }: ContainerInspect): CreateContainer {
  const SecurityOpt = HostConfig.SecurityOpt?.filter((option) => !option.startsWith("label"));
  return { ...Config, Hostname: "", ExposedPorts: {}, HostConfig: { ...HostConfig, SecurityOpt } };
}

/**
 * The service spec that would create this container. Settings that a container does not show, such as
 * placement, are copied from `wanted`.
 */
function runningSpec(
  wanted: ServiceSpec,
  container: DockerContainer,
  networkName: (inDocker: string) => string,
): ServiceSpec {
  const inspected: ContainerInspect = JSON.parse(container.inspect);
  const spec = toContainerSpec(requestOf(inspected), []);
  const { resources, security, restart, log, networkMode } = spec;
  const { task } = wanted;
  const own = task.container;
  const hostname = inspected.Config.Hostname ?? "";
  const isNamed = networkMode !== "host" && spec.utsMode === "" && !/^[0-9a-f]{12}$/.test(hostname);
  const joined = (mode: string, service: string | undefined): string | undefined =>
    mode.startsWith("container:") ? (service ?? mode) : undefined;
  const quota = (1e9 * Math.max(resources?.cpuQuota ?? 0, 0)) / (resources?.cpuPeriod || DEFAULT_CPU_PERIOD);
  // Swarm has these in its service, not in the container
  const published = container.isTask ? undefined : spec.ports;
  const condition = container.isTask ? undefined : (CONDITIONS[restart?.name ?? ""] ?? "any");
  return ServiceSpec.fromPartial({
    ...wanted,
    endpoint: {
      ...wanted.endpoint,
      ports:
        published
          ?.filter(() => networkMode === "")
          .map((port) => ({ ...port, publishedPort: port.hostPort, targetPort: port.containerPort })) ??
        wanted.endpoint?.ports,
    },
    task: {
      ...task,
      hostNetwork: networkMode === "host",
      networks: networkMode === "" ? networksOf(wanted, container, inspected, networkName) : task.networks,
      limits: {
        ...task.limits,
        nanoCpus: resources?.nanoCpus || Math.round(quota),
        memory: resources?.memory,
        pidsLimit: resources?.pidsLimit,
      },
      // an earlier migration may have cleared a stopped container's restart policy
      restart: task.restart && condition && container.running ? { ...task.restart, condition } : task.restart,
      logDriver: { name: log?.driver, options: log?.options },
      container: {
        ...own,
        // the fields that have the same names in a service
        ...spec,
        ...security,
        ...resources,
        image: own.image,
        command: spec.entrypoint,
        args: spec.cmd,
        dir: spec.workingDir,
        hostname:
          networkMode.startsWith("container:") || own.hostname.includes("{{") || own.hostname === hostname
            ? own.hostname
            : isNamed
              ? hostname
              : "",
        hosts: spec.extraHosts.map((line) => line.replace(/^([^:=]+)[:=](.*)$/, "$2 $1")),
        stopGracePeriod: container.isTask ? own.stopGracePeriod : 1000 * (spec.stopTimeoutSeconds ?? 0),
        apparmorDisabled: security?.apparmor === "unconfined",
        unmaskPaths: security?.noMaskedPaths,
        mounts: mountsOf(container, spec),
        sent: undefined,
        runOptions: {
          ...own.runOptions,
          ...resources,
          memoryReservation: task.reservations?.memoryBytes
            ? own.runOptions?.memoryReservation
            : resources?.memoryReservation,
          domainname: spec.domainname,
          utsMode: spec.utsMode,
          clearEntrypoint: spec.entrypoint.length === 0,
          noNetwork: networkMode === "none",
          networkOf: joined(networkMode, own.runOptions?.networkOf),
          pidOf: joined(spec.pidMode, own.runOptions?.pidOf),
          ipcOf: joined(spec.ipcMode, own.runOptions?.ipcOf),
        },
      },
    },
  });
}

/** Includes those of `volumes_from`. */
function mountsOf({ mounts }: DockerContainer, spec: ContainerSpec): { target: string; readOnly: boolean }[] {
  return [
    ...mounts.map(({ target, writable }) => ({ target: posix.resolve(target), readOnly: !writable })),
    ...spec.mounts.filter(({ type }) => type === "tmpfs" || type === "image"),
  ];
}

/** Includes those of `docker network connect`. An alias counts only if the service would lose it. */
function networksOf(
  { task }: ServiceSpec,
  { id, name }: DockerContainer,
  { NetworkSettings, Config }: ContainerInspect,
  networkName: (inDocker: string) => string,
): Partial<ServiceSpec["task"]["networks"][number]>[] {
  const networks = Object.entries(NetworkSettings.Networks ?? {})
    .filter(([network]) => network !== "bridge" && network !== "ingress")
    .map(([network, { Aliases }]) => {
      const ours = task.networks.find(({ target }) => target === network || target === networkName(network));
      const known = [id.slice(0, 12), name, Config.Hostname, ...(ours?.aliases ?? [])];
      const lost = (Aliases ?? []).filter((alias) => !known.includes(alias));
      return { target: network, ...ours, aliases: [...(ours?.aliases ?? []), ...lost] };
    });
  // a service with `network_mode: bridge` gets the stack's default network
  return networks.length > 0 ? networks : task.networks;
}
