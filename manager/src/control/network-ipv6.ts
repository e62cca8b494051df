import { createHash } from "node:crypto";
import { CreelError, conflict, invalid } from "@creel/shared";
import type { NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { formatAddress, ipv4Of, ipv6Of, parseRange, withoutHostBits } from "@creel/shared/overlay-addresses";
import {
  formatCidr,
  freeSubnet,
  gatewayOf,
  parseCidr,
  type StoreView,
  takenSubnets,
} from "../state/store/mod.ts";

/** Checks the IPv6 settings of a new network, whose IPv4 settings are valid. Returns its IPv6 subnet; empty if it has none. */
export function ipv6Subnet(id: string, spec: NetworkSpec, view: StoreView): string {
  if (spec.noIpv4 && !spec.ipv6) throw invalid("IPv4 or IPv6 must be enabled");
  if (!spec.ipv6) return "";
  if (spec.noIpv4 && spec.ingress) throw invalid("the ingress network needs IPv4: leave out --ipv4=false");
  const nodeWithoutIpv6 = view.nodes().find(({ description }) => description?.ipv6 === false);
  if (nodeWithoutIpv6)
    throw new CreelError("unsupported", {
      message: `node ${nodeWithoutIpv6.description!.hostname} has no IPv6 on overlay networks: upgrade Creel there, or enable IPv6 in its kernel`,
    });
  const subnet6 = checkSubnet(spec.subnet6 || uniqueLocalSubnet(id), view);
  const ipv4 = parseCidr(spec.subnet) ?? freeSubnet(view, takenSubnets(view))!;
  if (parseRange(subnet6)!.count < 2 ** (32 - ipv4.size))
    throw invalid(
      `subnet ${subnet6} is smaller than the network's IPv4 subnet: use /${96 + ipv4.size} or larger`,
    );
  const network = { subnet: formatCidr(ipv4), spec: { ...spec, subnet6 } };
  const gateway = gatewayOf(spec, ipv4);
  if (spec.gateway6 !== "" && ipv4Of(network, spec.gateway6) !== gateway)
    throw invalid(
      `gateway ${spec.gateway6} must have the position of the IPv4 gateway in its subnet: use ${ipv6Of(network, gateway)}`,
    );
  return subnet6;
}

/** Derives a unique local /64 subnet (RFC 4193) from the network id. */
function uniqueLocalSubnet(id: string): string {
  const digits = `fd${createHash("sha256").update(id).digest("hex").slice(0, 10)}`;
  return `${digits.match(/.{4}/g)!.join(":")}::/64`;
}

function checkSubnet(text: string, view: StoreView): string {
  const range = parseRange(text);
  const prefix = Number(text.split("/")[1]);
  // global or unique local addresses
  if (range?.bytes !== 16 || prefix < 8 || !/^([23].|f[cd])[\da-f]{2}:/i.test(text))
    throw invalid(`invalid subnet ${text}: use an IPv6 range such as fd00:9::/64`);
  const { first, count } = range;
  const exact = withoutHostBits(text);
  if (exact !== undefined) throw invalid(`invalid subnet ${text}: it should be ${exact}`);
  for (const { spec } of view.networks()) {
    const other = parseRange(spec?.subnet6 ?? "");
    if (other && first < other.first + other.count && other.first < first + count)
      throw conflict(
        `Pool overlaps with other one on this address space: ${text} and network ${spec.name} (${spec.subnet6})`,
      );
  }
  return `${formatAddress(first, 16)}/${prefix}`;
}
