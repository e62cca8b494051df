import { isIP, isIPv4 } from "node:net";
import { invalid } from "@creel/shared";

/** `bip`, `default-address-pools` and `mtu`. */
export interface BridgeSettings {
  /** As flags of creel-engine. */
  flags: string[];
  /** Warnings about settings that have no effect. */
  notices: string[];
}

/** Converts an address pool from the configuration file to flag syntax. Keys are case-insensitive, as in dockerd. */
export function poolFlag(pool: unknown): string {
  return Object.entries(pool ?? {})
    .map(([key, value]) => `${key.toLowerCase()}=${value}`)
    .join(",");
}

/** Checks the settings, which are given by the names of their flags. */
export function bridgeSettings(given: Record<string, unknown>): BridgeSettings {
  const {
    bip = "",
    mtu = 0,
    defaultAddressPool = [],
  } = given as { bip?: string; mtu?: number; defaultAddressPool?: string[] };
  const settings: BridgeSettings = { flags: [], notices: [] };
  if (bip !== "") {
    if (!isHostOfSubnet(bip))
      throw invalid(
        `invalid bip ${bip}: give the bridge's own address and the prefix length, such as 172.30.0.1/24`,
      );
    settings.flags.push("--bip", bip);
  }
  if (mtu !== 0) {
    if (!Number.isInteger(mtu) || mtu < 68 || mtu > 65_535)
      throw invalid(`invalid mtu ${mtu}: use a number from 68 to 65535`);
    settings.flags.push("--mtu", String(mtu));
  }
  for (const pool of defaultAddressPool) {
    const [, address = "", length] = /(?:^|,)base=([^/,]+)\/(\d{1,3})(?:,|$)/.exec(pool) ?? [];
    const size = Number(/(?:^|,)size=(\d{1,3})(?:,|$)/.exec(pool)?.[1]);
    if (isIP(address) === 6)
      settings.notices.push(`the address pool ${pool} has no effect: networks get unique local IPv6 subnets`);
    else if (isIPv4(address) && Number(length) <= 30 && size >= 1 && size <= 30)
      settings.flags.push("--default-address-pool", `base=${address}/${Number(length)},size=${size}`);
    else
      throw invalid(
        `invalid address pool ${pool}: it needs a base such as 10.200.0.0/16 and a size up to 30`,
      );
  }
  return settings;
}

function isHostOfSubnet(cidr: string): boolean {
  const [, address = "", length] = /^([\d.]+)\/([1-9]\d?)$/.exec(cidr) ?? [];
  const size = 2 ** (32 - Number(length));
  const host = address.split(".").reduce((sum, part) => sum * 256 + Number(part), 0) % size;
  return isIPv4(address) && host > 0 && host < size - 1;
}
