// Tells the nodes on which addresses they serve a service's published ports, and how IPv6 visitors reach its tasks.

import type { PublishedPort } from "@creel/shared/gen/engine/v1/network.ts";
import { isIngress, type StoreView, type TaskRecord } from "../state/store/mod.ts";

/** Completes the ports of a service whose backends are among these tasks. */
export function withAddresses(ports: PublishedPort[], tasks: TaskRecord[], view: StoreView): PublishedPort[] {
  if (ports.length === 0) return ports;
  const ipv6Backends = tasks.length > 0 && tasks.every((task) => acceptsIpv6Visitors(task, view));
  const isShared = ports.some(({ address }) => address !== "") ? sharedNumbers(view) : () => false;
  return ports.map((port) => {
    const { address, publishedPort, ipv6 } = port;
    const isIpv6 = address.includes(":");
    const socketAddress = `${isIpv6 ? `[${address}]` : address}:${publishedPort}`;
    const isHidden = isIpv6 || (address !== "" && isShared(port));
    return {
      ...port,
      ...(ipv6Backends && (address === "" ? ipv6 : isIpv6) && { ipv6Backends }),
      ...(isHidden && { socketAddress, address: "127.0.0.1", publishedPort: 0 }),
    };
  });
}

function acceptsIpv6Visitors({ taskNetworks }: TaskRecord, view: StoreView): boolean {
  return taskNetworks.some(({ networkId }) => view.network(networkId)?.spec?.ipv6);
}

/** Returns whether a port's number is on several addresses of the routing mesh. */
function sharedNumbers(view: StoreView): (port: PublishedPort) => boolean {
  const bound = view
    .services()
    .flatMap(({ ports }) => ports.filter((port) => port.hostIp && isIngress(port)));
  const byNumber = Map.groupBy(bound, ({ publishedPort }) => publishedPort);
  return ({ publishedPort, protocol, address }) =>
    byNumber.get(publishedPort)?.some((other) => other.protocol === protocol && other.hostIp !== address) ??
    false;
}
