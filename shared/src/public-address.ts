/** Whether an IPv4 address is in a private range, or in the shared range that VPNs such as Tailscale use. */
export function isPrivate(address: string): boolean {
  return /^(10|192\.168|172\.(1[6-9]|2\d|3[01])|100\.(6[4-9]|[7-9]\d|1[01]\d|12[0-7]))\./.test(address);
}

/** Whether the text is an IPv4 address that is neither private, loopback nor link-local. */
export function isPublic(address: string): boolean {
  return /^\d+(\.\d+){3}$/.test(address) && !isPrivate(address) && !/^(0|127|169\.254)\./.test(address);
}
