import { hostnameOf } from "@creel/shared/node-name";
import { isFinished, parseIp, type StoreView } from "../../../state/store/mod.ts";

/** Describes the owner of an address on a network; undefined if it is free. Ignores the auxiliary host `except`. */
export function addressOwner(
  view: StoreView,
  networkId: string,
  address: string,
  except = "",
): string | undefined {
  const { gateway, spec } = view.network(networkId) ?? {};
  if (address === gateway) return "the gateway";
  for (const [name, auxiliary] of Object.entries(spec?.auxAddresses ?? {}))
    if (auxiliary === address && name !== except) return `the auxiliary host ${name}`;
  const matches = (other: { networkId: string; address: string }): boolean =>
    other.networkId === networkId && other.address === address;
  const service = view.services().find(({ virtualIps }) => virtualIps.some(matches));
  if (service) return `service ${service.spec?.name}`;
  for (const { id, description, attachments } of view.nodes()) {
    const attachment = attachments.find(matches);
    if (attachment)
      return `container ${attachment.container || "that is being created"} on node ${hostnameOf({ id, description })}`;
  }
  const ip = parseIp(address);
  for (const task of view.records()) {
    const hasIt = task.taskNetworks.some(
      (network, n) => network.networkId === networkId && task.addressAt(n) === ip,
    );
    if (hasIt && !isFinished(task)) return `task ${task.group.serviceName}.${task.slot || task.nodeId}`;
  }
  return undefined;
}
