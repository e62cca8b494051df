import type { PortConfig, ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isIngress, portName } from "../state/store/mod.ts";
import type { AdjustedSpec } from "./proposal.ts";

/**
 * A port cannot be published both in host mode and by the routing mesh. Clients request both when they mean to change the mode,
 * since docker's `--publish-rm 80` removes only a mesh port. The newly added mode wins.
 */
export function withOneModePerPort(spec: ServiceSpec, existing?: ServiceSpec): AdjustedSpec {
  const { endpoint } = spec;
  if (!endpoint) return { spec, warnings: [] };
  const onAllAddresses = endpoint.ports.filter(({ publishedPort, hostIp }) => publishedPort && !hostIp);
  const meshPorts = (ports: PortConfig[] = []) => new Set(ports.filter(isIngress).map(portName));
  const inMesh = meshPorts(onAllAddresses);
  const wasInMesh = meshPorts(existing?.endpoint?.ports);
  const both = new Set(
    onAllAddresses.filter((port) => !isIngress(port) && inMesh.has(portName(port))).map(portName),
  );
  const dropped = onAllAddresses.filter(
    (port) => both.has(portName(port)) && isIngress(port) === wasInMesh.has(portName(port)),
  );
  return {
    spec: {
      ...spec,
      endpoint: { ...endpoint, ports: endpoint.ports.filter((port) => !dropped.includes(port)) },
    },
    warnings: dropped.map(
      (port) =>
        `port ${portName(port)} can have only one mode: it is published with mode=${isIngress(port) ? "host" : "ingress"}`,
    ),
  };
}
