import { ipv4Of, isInSubnet } from "@creel/shared/overlay-addresses";
import { labelsFor } from "@creel/shared/service-facts";
import type { Model } from "../model.ts";
import { networkName } from "./names.ts";
import type { StackServiceSpec, StackSpecs } from "./specs.ts";

/** Makes `ipv4_address` or `ipv6_address` the service's virtual IP, and reserves it in the spec of the stack's network. */
export function applyFixedAddresses(
  spec: StackServiceSpec,
  key: string,
  model: Model,
  stack: StackSpecs,
): void {
  const addresses: string[] = [];
  for (const [network, { ipv4_address, ipv6_address }] of Object.entries(
    model.services[key]!.networks ?? {},
  )) {
    for (const address of [ipv4_address, ipv6_address]) if (address) addresses.push(address);
    const name = networkName(stack.name, network, model);
    const ranges = stack.networks.find(({ Name }) => Name === name)?.IPAM?.Config ?? [];
    const range = ranges.find(({ Subnet }) => Subnet?.includes("."));
    if (!range?.Subnet) continue;
    const subnet6 = ranges.find(({ Subnet }) => Subnet?.includes(":"))?.Subnet ?? "";
    const reserved = ipv4_address ?? ipv4Of({ subnet: range.Subnet, spec: { subnet6 } }, ipv6_address ?? "");
    if (isInSubnet(reserved, range.Subnet))
      range.AuxiliaryAddresses = { ...range.AuxiliaryAddresses, [spec.Name]: reserved };
  }
  Object.assign(spec.Labels, labelsFor({ addresses }));
}
