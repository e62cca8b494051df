import { CreelError, invalid } from "@creel/shared";
import type { Network as DockerNetwork, NetworkCreate, Subnet } from "@creel/shared/api/networks";
import { type Network, NetworkSpec, type Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Network as LocalNetwork } from "@creel/shared/gen/engine/v1/network.ts";
import { encryptionSupportProblem, isEncryptionRequested } from "@creel/shared/network-encryption";
import { ipv6Of } from "@creel/shared/overlay-addresses";
import { fromMillis, fromNanos } from "../http/time.ts";

const fixed = { ConfigFrom: { Network: "" }, ConfigOnly: false };

function toSubnet(given: Pick<LocalNetwork, "subnet" | "ipRange" | "gateway" | "auxAddresses">): Subnet {
  return {
    Subnet: given.subnet,
    ...(given.ipRange !== "" && { IPRange: given.ipRange }),
    ...(given.gateway !== "" && { Gateway: given.gateway }),
    ...(Object.keys(given.auxAddresses).length > 0 && { AuxiliaryAddresses: given.auxAddresses }),
  };
}

/** Converts a network of this node. */
export function toLocal(network: LocalNetwork): DockerNetwork {
  const config = network.subnet === "" || network.noIpv4 ? [] : [toSubnet(network)];
  const { subnet6: subnet, ipRange6: ipRange, gateway6: gateway, auxAddresses6: auxAddresses } = network;
  const config6 = network.ipv6 ? [toSubnet({ subnet, ipRange, gateway, auxAddresses })] : [];
  return {
    Name: network.name,
    Id: network.id,
    Created: fromNanos(network.createdNanos),
    Scope: network.scope || (network.driver === "overlay" ? "swarm" : "local"),
    Driver: network.driver === "none" ? "null" : network.driver,
    ...fixed,
    EnableIPv4: !network.noIpv4,
    EnableIPv6: network.ipv6,
    IPAM: {
      Driver: network.ipamDriver ?? "default",
      Options: Object.keys(network.ipamOptions).length > 0 ? network.ipamOptions : null,
      Config: config.length + config6.length > 0 ? [...config, ...config6] : null,
    },
    Internal: network.internal,
    Attachable: network.attachable,
    Ingress: network.ingress,
    Containers: Object.fromEntries(
      network.endpoints.map((endpoint, i) => [
        network.endpointContainerIds[i] ?? endpoint.id,
        {
          Name: network.endpointNames[i] ?? "",
          EndpointID: endpoint.id,
          MacAddress: endpoint.mac,
          IPv4Address: endpoint.address === "" ? "" : `${endpoint.address}/${endpoint.prefixLength}`,
          IPv6Address: endpoint.address6 === "" ? "" : `${endpoint.address6}/${endpoint.prefixLength6}`,
        },
      ]),
    ),
    Options: network.options,
    Labels: network.labels,
  };
}

/**
 * Converts a network of the cluster, without its containers, which only the engine of each node lists. With the cluster's
 * `nodes`, the option `encrypted` tells why the network is not encrypted yet.
 */
export function toOverlay(network: Network, nodes: Node[] = []): DockerNetwork {
  const { spec } = network;
  const failure = isEncryptionRequested(network) && !network.encrypted && encryptionSupportProblem(nodes);
  const encryption: Record<string, string> = failure ? { encrypted: `not yet: ${failure}` } : {};
  const config = toSubnet({
    ...network,
    ipRange: spec?.ipRange ?? "",
    auxAddresses: spec?.auxAddresses ?? {},
  });
  const config4 = network.secondSubnet ? [config, { Subnet: network.secondSubnet }] : [config];
  const config6 = spec?.ipv6 ? [{ Subnet: spec.subnet6, Gateway: ipv6Of(network, network.gateway) }] : [];
  const vni: Record<string, string> =
    network.vni === 0 ? {} : { "com.docker.network.driver.overlay.vxlanid_list": String(network.vni) };
  return {
    Name: spec?.name ?? "",
    Id: network.id,
    Created: fromMillis(network.meta?.createdAt ?? 0),
    Scope: "swarm",
    Driver: spec?.driver || "overlay",
    ...fixed,
    EnableIPv4: !spec?.noIpv4,
    EnableIPv6: spec?.ipv6 ?? false,
    IPAM: {
      Driver: "default",
      Options: null,
      Config: network.subnet === "" ? [] : [...(spec?.noIpv4 ? [] : config4), ...config6],
    },
    Internal: spec?.internal ?? false,
    Attachable: spec?.attachable ?? false,
    Ingress: spec?.ingress ?? false,
    ...(network.encrypted && { Encrypted: true }),
    Containers: {},
    Options: { ...vni, ...spec?.options, ...encryption },
    Labels: spec?.labels ?? {},
  };
}

type IpamConfig = Pick<
  LocalNetwork,
  | ("subnet" | "gateway" | "ipRange" | "auxAddresses" | "ipamOptions")
  | ("ipv6" | "subnet6" | "gateway6" | "ipRange6" | "auxAddresses6" | "noIpv4")
>;

/** Rejects unsupported options of POST /networks/create, and returns its IPAM configuration. */
function ipamConfig(body: NetworkCreate): IpamConfig {
  const unsupported = (message: string) => new CreelError("unsupported", { message });
  if (body.ConfigOnly || body.ConfigFrom?.Network)
    throw unsupported("config-only networks are not supported");
  const ipamOptions = body.IPAM?.Options ?? {};
  const config = body.IPAM?.Config ?? [];
  const isIpv6 = ({ Subnet }: { Subnet?: string | null }) => Subnet?.includes(":") === true;
  const [ipv4, ...others] = config.filter((each) => !isIpv6(each));
  const [ipv6, ...others6] = config.filter(isIpv6);
  if (others.length + others6.length > 0)
    throw unsupported("a network can have only one subnet of each version of IP, but several were given");
  const { Subnet, Gateway, IPRange, AuxiliaryAddresses } = ipv4 ?? {};
  if (Gateway && !Subnet)
    throw invalid(`the gateway ${Gateway} was given without a subnet: add the subnet that contains it`);
  return {
    subnet: Subnet ?? "",
    gateway: Gateway ?? "",
    ipRange: IPRange ?? "",
    auxAddresses: AuxiliaryAddresses ?? {},
    ipamOptions,
    ipv6: body.EnableIPv6 === true || ipv6 !== undefined,
    subnet6: ipv6?.Subnet ?? "",
    gateway6: ipv6?.Gateway ?? "",
    ipRange6: ipv6?.IPRange ?? "",
    auxAddresses6: ipv6?.AuxiliaryAddresses ?? {},
    noIpv4: body.EnableIPv4 === false,
  };
}

function checkedName({ Name }: NetworkCreate, valid: RegExp): string {
  if (!Name || !valid.test(Name)) throw new CreelError("invalid_name", { name: Name || '""' });
  return Name;
}

function ipamPlugin({ IPAM }: NetworkCreate): string | undefined {
  return IPAM?.Driver && IPAM.Driver !== "default" ? IPAM.Driver : undefined;
}

/** Converts the body of POST /networks/create to a network of this node. */
export function fromLocalCreate(body: NetworkCreate): LocalNetwork {
  return LocalNetwork.fromPartial({
    // as with dockerd, any printable character but the slash
    name: checkedName(body, /^[a-zA-Z0-9]([ -.0-~]*[!-.0-~])?$/),
    driver: body.Driver || "bridge",
    ...ipamConfig(body),
    ipamDriver: ipamPlugin(body),
    internal: body.Internal ?? false,
    attachable: body.Attachable ?? false,
    labels: body.Labels ?? {},
    options: body.Options ?? {},
    mtu: Number(body.Options?.["com.docker.network.driver.mtu"] ?? 0) || 0,
    scope: "local",
  });
}

/** Converts the body of POST /networks/create to a network of the cluster. */
export function fromOverlayCreate(body: NetworkCreate): NetworkSpec {
  if (ipamPlugin(body) !== undefined)
    throw new CreelError("unsupported", {
      message: `the IPAM driver ${ipamPlugin(body)} is not supported on overlay networks: use the default driver`,
    });
  // The managers always allocate addresses sequentially.
  const { ipamOptions: _, ipRange6, auxAddresses6, ...addresses } = ipamConfig(body);
  if (ipRange6 !== "" || Object.keys(auxAddresses6).length > 0)
    throw new CreelError("unsupported", {
      message: `the IPv6 subnet ${addresses.subnet6} of an overlay network can have only a gateway: give the range and the auxiliary addresses in IPv4, and they apply to both`,
    });
  return NetworkSpec.fromPartial({
    name: checkedName(body, /^[a-zA-Z0-9][\w.-]*$/),
    driver: "overlay",
    labels: body.Labels ?? {},
    options: body.Options ?? {},
    internal: body.Internal ?? false,
    attachable: body.Attachable ?? false,
    ingress: body.Ingress ?? false,
    ...addresses,
  });
}
