import { isIPv4, isIPv6 } from "node:net";

/** Whether an IPv4 address is in a private range, or in the shared range that VPNs such as Tailscale use. */
export function isPrivate(address: string): boolean {
  return /^(10|192\.168|172\.(1[6-9]|2\d|3[01])|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\./.test(address);
}

/** Whether the text is an IPv4 address that is neither private, loopback nor link-local. */
export function isPublic(address: string): boolean {
  return /^\d+(\.\d+){3}$/.test(address) && !isPrivate(address) && !/^(0|127|169\.254)\./.test(address);
}

/** On a node: the addresses at which visitors reach it, or `none`. */
export const PUBLIC_ADDRESS_LABEL = "creel.public-address";

/** The canonical form of an IP address; undefined if the text is not an address. */
export function canonicalAddress(text: string): string | undefined {
  if (isIPv4(text)) return text;
  return isIPv6(text) ? URL.parse(`http://[${text}]`)?.hostname.slice(1, -1) : undefined;
}

/** The addresses in a value of {@link PUBLIC_ADDRESS_LABEL}; undefined if it is invalid. */
export function parsePublicAddresses(value: string): string[] | undefined {
  if (value === "none") return [];
  const addresses = value.split(",").map((each) => canonicalAddress(each.trim()));
  return addresses.every((each) => each !== undefined) ? addresses : undefined;
}
