// Converts the compose settings for a service's network interfaces.
import { INTERFACE_NAME, LINK_LOCAL_ADDRESSES, MAC_ADDRESS } from "@creel/shared/interface-options";
import type { Model } from "../model.ts";
import { hasOneTask } from "../replicas.ts";
import { networkName } from "./names.ts";
import type { StackServiceSpec } from "./specs.ts";

/** Adds the names and addresses of the interfaces to the spec of the service `key`. */
export function applyInterfaceOptions(
  spec: StackServiceSpec,
  key: string,
  model: Model,
  stack: string,
): void {
  const service = model.services[key]!;
  const uses = Object.entries(service.networks ?? {});
  if (uses.length === 0) uses.push(["default", {}]);
  uses.sort(([a, { priority: p = 0 }], [b, { priority: q = 0 }]) => q - p || (a < b ? -1 : 1));
  for (const [i, [network, use]] of uses.entries()) {
    const mac = use.mac_address ?? (i === 0 ? service.mac_address : undefined);
    const options = {
      ...(mac && hasOneTask(service) && { [MAC_ADDRESS]: mac.toLowerCase() }),
      ...(use.interface_name && { [INTERFACE_NAME]: use.interface_name }),
      ...(use.link_local_ips?.length && { [LINK_LOCAL_ADDRESSES]: use.link_local_ips.join() }),
    };
    const attachment = spec.TaskTemplate.Networks.find(
      ({ Target }) => Target === networkName(stack, network, model),
    );
    if (attachment && Object.keys(options).length > 0)
      attachment.DriverOpts = { ...attachment.DriverOpts, ...options };
  }
}
