/** Splits `host:port`, and removes the brackets of an IPv6 host. Does not validate. */
export function splitHostPort(addr: string): { host: string; port: number } {
  const colon = addr.lastIndexOf(":");
  return { host: addr.slice(0, colon).replace(/^\[(.*)\]$/, "$1"), port: Number(addr.slice(colon + 1)) };
}
