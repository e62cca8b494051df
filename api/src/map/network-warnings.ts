import type { NetworkCreate } from "@creel/shared/api/networks";
import type { Network } from "@creel/shared/gen/engine/v1/network.ts";
import { labelErrors } from "@creel/shared/labels";
import { withoutHostBits } from "@creel/shared/overlay-addresses";

const PREFIX = "com.docker.network.";
const BOOLEAN = /^([01tTfF]|true|True|TRUE|false|False|FALSE)$/;
const GATEWAY_MODE = /^com\.docker\.network\.bridge\.gateway_mode_ipv[46]$/;
const ANY = /^/;
/** Addresses are allocated sequentially, so that a released one is not reused immediately. */
const SERIAL = "com.docker.network.ipam.serial";

/** Docker's options that have an effect, with the values that do. Those that begin with `bridge.` are for bridges only. */
const OPTIONS = new Map<string, RegExp>([
  ["driver.mtu", /^\+?\d+$/],
  ["container_iface_prefix", /^[\w-]{1,12}$/],
  ["bridge.name", ANY],
  ["bridge.host_binding_ipv4", ANY],
  ["bridge.enable_icc", BOOLEAN],
  ["bridge.enable_ip_masquerade", BOOLEAN],
]);

/** Warnings about the settings of POST /networks/create that are adjusted or ignored. */
export function networkWarnings(network: NetworkCreate): string[] {
  const { Name, IPAM } = network;
  const subnets = (IPAM?.Config ?? []).flatMap(({ Subnet }) => {
    const exact = withoutHostBits(Subnet ?? "");
    return exact === undefined ? [] : `the subnet ${Subnet} has host bits: using ${exact}`;
  });
  return [
    ...(Name === "default"
      ? ["only services can join it by this name: for a container, that means the default network"]
      : []),
    ...subnets,
    ...ignoredOptions(network),
    ...labelErrors(network.Labels ?? {}, "network"),
  ];
}

/** The driver and IPAM options that have no effect. */
export function ignoredOptions({ Driver, Scope, Internal, IPAM, Options }: NetworkCreate): string[] {
  const isBridge = (Driver || "bridge") === "bridge" && Scope !== "swarm";
  const options = Object.entries(Options ?? {}).flatMap(([key, value]) => {
    if (!key.startsWith(PREFIX)) return [];
    const name = key.slice(PREFIX.length);
    const isKnownMode = GATEWAY_MODE.test(key) && hasGatewayMode(value, Internal === true);
    const hasEffect =
      (isKnownMode || OPTIONS.get(name)?.test(value)) && (isBridge || !name.startsWith("bridge."));
    return hasEffect ? [] : `the option ${key}=${value} has no effect`;
  });
  const unknown = Object.keys(IPAM?.Options ?? {}).filter((name) => name !== SERIAL);
  return [...options, ...unknown.map((name) => `the IPAM option ${name} has no effect`)];
}

/**
 * Warnings for a container on the network. These options control who can reach it, and Docker's client shows
 * no warnings when it creates a network.
 */
export function gatewayWarnings({ name, internal, options }: Network): string[] {
  return Object.entries(options)
    .filter(([key, mode]) => GATEWAY_MODE.test(key) && !hasGatewayMode(mode, internal))
    .map(([key, mode]) => `network ${name}: the option ${key}=${mode} has no effect: the mode is nat`);
}

function hasGatewayMode(mode: string, isInternal: boolean): boolean {
  return mode === "nat" || (mode === "isolated" && isInternal);
}
