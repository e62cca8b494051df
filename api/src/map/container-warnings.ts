import type { CreateContainer, UpdateContainerSchema } from "@creel/shared/api/container-config";
import type { Static } from "@creel/shared/api/schema";

type Update = Static<typeof UpdateContainerSchema>;

/** The options of an endpoint that have an effect. */
const ENDPOINT_OPTIONS = ["com.docker.network.endpoint.ifname", "com.docker.network.endpoint.sysctls"];

/** Fields of an update that dockerd ignores too. */
const AT_CREATION = [
  ...["BlkioWeightDevice", "BlkioDeviceReadBps", "BlkioDeviceWriteBps", "BlkioDeviceReadIOps"],
  ...["BlkioDeviceWriteIOps", "MemorySwappiness", "OomKillDisable", "Ulimits", "Devices"],
  ...["DeviceCgroupRules", "DeviceRequests", "CgroupParent", "Init"],
];

/** Returns warnings for the endpoint options that have no effect. */
export function endpointWarnings(options: Record<string, string> | null | undefined): string[] {
  const unknown = Object.keys(options ?? {}).filter((name) => !ENDPOINT_OPTIONS.includes(name));
  return unknown.map((name) => `the network driver option ${name} has no effect`);
}

/** The network modes in which a container gets no interface of its own. */
const WITHOUT_INTERFACE = new Map([
  ["host", "on the host's network"],
  ["none", "without a network"],
  ["container", "on another container's network"],
]);

/** Returns warnings for the fields of POST /containers/create that have no effect. */
export function createWarnings({ HostConfig, MacAddress, NetworkingConfig }: CreateContainer): string[] {
  const endpoints = Object.values(NetworkingConfig?.EndpointsConfig ?? {});
  const hasMac = Boolean(MacAddress) || endpoints.some((endpoint) => endpoint?.MacAddress);
  const hasIp = endpoints.some((each) => each?.IPAMConfig?.IPv4Address || each?.IPAMConfig?.IPv6Address);
  const without = WITHOUT_INTERFACE.get(HostConfig?.NetworkMode?.replace(/:.*/, "") ?? "");
  return [
    ...(hasMac && without ? [`a MAC address has no effect ${without}`] : []),
    ...(hasIp && without ? [`an IP address has no effect ${without}`] : []),
    ...(HostConfig?.Cgroup ? ["Cgroup has no effect: set CgroupParent"] : []),
    ...endpoints.flatMap((endpoint) => endpointWarnings(endpoint?.DriverOpts)),
  ];
}

/** Returns warnings for ports with an empty list of bindings, which Docker has deprecated. */
export function emptyBindingWarnings({ HostConfig }: CreateContainer): string[] {
  return Object.entries(HostConfig?.PortBindings ?? {})
    .filter(([, bindings]) => !bindings?.length)
    .map(
      ([port]) =>
        `the empty list of bindings for port ${port} is deprecated: to publish it on any free port, use [{}]`,
    );
}

/** Splits an update into the fields that can be changed, and warnings about the rest. */
export function splitUpdate(body: Update): { changes: Update; warnings: string[] } {
  const fields = Object.entries(body);
  const isSet = (value: unknown) => (Array.isArray(value) ? value.length > 0 : value && value !== -1);
  return {
    changes: Object.fromEntries(fields.filter(([name]) => !AT_CREATION.includes(name))),
    warnings: fields
      .filter(([name, value]) => AT_CREATION.includes(name) && isSet(value))
      .map(([name]) => `${name} is not changed: it can only be set when the container is created`),
  };
}
