import type { NetworkCreate } from "@creel/shared/api/networks";
import { withoutHostBits } from "@creel/shared/overlay-addresses";

const PREFIX = "com.docker.network.";
const BOOLEAN = /^([01tTfF]|true|True|TRUE|false|False|FALSE)$/;
const ANY = /^/;
/** Addresses are given in turn, so that a released one is not used again at once. */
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

/** What a new network does not take literally from POST /networks/create. */
export function networkWarnings({ Driver, Scope, Internal, IPAM, Options }: NetworkCreate): string[] {
  const subnets = (IPAM?.Config ?? []).flatMap(({ Subnet }) => {
    const exact = withoutHostBits(Subnet ?? "");
    return exact === undefined ? [] : `the subnet ${Subnet} has host bits: using ${exact}`;
  });
  const isBridge = (Driver || "bridge") === "bridge" && Scope !== "swarm";
  const options = Object.entries(Options ?? {}).flatMap(([key, value]) => {
    if (!key.startsWith(PREFIX)) return [];
    const name = key.slice(PREFIX.length);
    const isIsolation = Internal && /^bridge\.gateway_mode_ipv[46]$/.test(name) && value === "isolated";
    const hasEffect =
      (isIsolation || OPTIONS.get(name)?.test(value)) && (isBridge || !name.startsWith("bridge."));
    return hasEffect ? [] : `the option ${key}=${value} has no effect`;
  });
  const unknown = Object.keys(IPAM?.Options ?? {}).filter((name) => name !== SERIAL);
  return [...subnets, ...options, ...unknown.map((name) => `the IPAM option ${name} has no effect`)];
}
