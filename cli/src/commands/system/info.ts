import type { Info } from "@creel/shared/api/system";
import { humanDuration } from "@creel/shared/duration";
import type { Command } from "commander";
import { type Bind, examples } from "../../command.ts";
import type { Context } from "../../context.ts";
import { binarySize } from "../../output/format.ts";
import { formatObject } from "../../output/listing.ts";

/** `creel info` */
export function info(command: Command, bind: Bind): void {
  command.option("-f, --format <format>", "output format: json or a Go template").action(
    bind(async ({ client, print, warn }: Context, o: { format?: string }) => {
      const daemon = await client.call("GET /info");
      if (o.format !== undefined) return print(await formatObject(daemon, o.format));
      for (const [depth, name, value] of rows(daemon))
        print(`${" ".repeat(depth)}${name}: ${value}`.trimEnd());
      for (const warning of daemon.Warnings ?? [])
        warn(warning.startsWith("WARNING") ? warning : `WARNING: ${warning}`);
    }),
  );
  examples(command, "creel info", "creel info -f '{{.Swarm.LocalNodeState}}'");
}

function rows(daemon: Info): [number, string, string | number][] {
  return [
    [0, "Server Version", daemon.ServerVersion],
    [0, "Name", daemon.Name],
    [0, "ID", daemon.ID],
    [0, "Containers", daemon.Containers],
    [1, "Running", daemon.ContainersRunning],
    [1, "Paused", daemon.ContainersPaused],
    [1, "Stopped", daemon.ContainersStopped],
    [0, "Images", daemon.Images],
    [0, "Storage Driver", daemon.Driver],
    ...(daemon.DriverStatus ?? []).map(([name, value]): [number, string, string] => [1, name, value]),
    [0, "Logging Driver", daemon.LoggingDriver],
    [0, "Cgroup Driver", daemon.CgroupDriver],
    [0, "Cgroup Version", daemon.CgroupVersion],
    ...swarmRows(daemon.Swarm),
    [0, "Runtimes", Object.keys(daemon.Runtimes ?? {}).join(" ")],
    [0, "Default Runtime", daemon.DefaultRuntime],
    [0, "Security Options", (daemon.SecurityOptions ?? []).join(" ")],
    [0, "Kernel Version", daemon.KernelVersion],
    [0, "Operating System", daemon.OperatingSystem],
    [0, "OSType/Architecture", `${daemon.OSType}/${daemon.Architecture}`],
    [0, "CPUs", daemon.NCPU],
    [0, "Total Memory", binarySize(daemon.MemTotal)],
    [0, "Data Root", daemon.DockerRootDir],
    ...listRow(
      "Devices",
      daemon.DiscoveredDevices?.map(({ ID }) => ID),
    ),
    ...listRow("Labels", daemon.Labels),
    ...listRow("Registry Mirrors", daemon.RegistryConfig?.Mirrors),
    ...listRow("Insecure Registries", insecureRegistries(daemon)),
  ];
}

function listRow(name: string, values: string[] | null | undefined): [number, string, string][] {
  return values && values.length > 0 ? [[0, name, values.join(" ")]] : [];
}

function insecureRegistries({ RegistryConfig }: Info): string[] {
  if (RegistryConfig === undefined) return [];
  const hosts = Object.entries(RegistryConfig.IndexConfigs).filter(([, { Secure }]) => !Secure);
  return [...hosts.map(([name]) => name), ...RegistryConfig.InsecureRegistryCIDRs];
}

function swarmRows(swarm: Info["Swarm"]): [number, string, string | number][] {
  const found: [number, string, string | number][] = [[0, "Swarm", swarm.LocalNodeState]];
  if (swarm.LocalNodeState === "inactive") return found;
  found.push([1, "NodeID", swarm.NodeID]);
  if (swarm.Error) found.push([1, "Error", swarm.Error]);
  found.push([1, "Is Manager", String(swarm.ControlAvailable)]);
  if (swarm.ControlAvailable) {
    found.push([1, "ClusterID", swarm.Cluster?.ID ?? ""]);
    if (swarm.Cluster?.ClusterVersion) found.push([1, "Cluster Version", swarm.Cluster.ClusterVersion]);
    found.push([1, "Managers", swarm.Managers ?? 0], [1, "Nodes", swarm.Nodes ?? 0]);
    const validity = swarm.Cluster?.Spec.CAConfig?.NodeCertExpiry;
    if (validity) found.push([1, "Node Certificate Expiry", humanDuration(validity / 1e6)]);
  }
  found.push([1, "Node Address", swarm.NodeAddr]);
  found.push([1, "Manager Addresses", ""]);
  for (const { Addr } of swarm.RemoteManagers ?? []) found.push([2, "Manager", Addr]);
  return found;
}
