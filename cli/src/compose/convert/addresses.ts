import { BlockList, isIPv4 } from "node:net";
import { ADDRESSES_LABEL } from "@creel/shared/stack";
import type { Model } from "../model.ts";
import { clusterName } from "./names.ts";
import type { StackServiceSpec, StackSpecs } from "./specs.ts";

/** Makes each `ipv4_address` the service's virtual address. A new network of the stack keeps it free for that. */
export function useFixedAddresses(
  spec: StackServiceSpec,
  key: string,
  model: Model,
  stack: StackSpecs,
): void {
  const addresses: string[] = [];
  for (const [network, { ipv4_address: address }] of Object.entries(model.services[key]!.networks ?? {})) {
    if (address === undefined) continue;
    addresses.push(address);
    const name = model.networks[network]?.name ?? clusterName(stack.name, network);
    const range = stack.networks
      .find(({ Name }) => Name === name)
      ?.IPAM?.Config?.find(({ Subnet }) => contains(Subnet, address));
    if (range) range.AuxiliaryAddresses = { ...range.AuxiliaryAddresses, [spec.Name]: address };
  }
  if (addresses.length > 0) spec.Labels[ADDRESSES_LABEL] = addresses.join(",");
}

function contains(subnet: string | undefined, address: string): boolean {
  const [, base = "", prefix] = /^(.*)\/([12]?\d)$/.exec(subnet ?? "") ?? [];
  if (!isIPv4(base) || !isIPv4(address)) return false;
  const list = new BlockList();
  list.addSubnet(base, Number(prefix));
  return list.check(address);
}
