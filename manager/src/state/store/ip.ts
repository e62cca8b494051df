/** Parses an IPv4 address into a signed 32-bit number; undefined if `text` is invalid. */
export function parseIp(text: string): number | undefined {
  const parts = text.split(".");
  if (parts.length !== 4) return undefined;
  let n = 0;
  for (const part of parts) {
    if (!/^\d{1,3}$/.test(part) || Number(part) > 255) return undefined;
    n = (n << 8) | Number(part);
  }
  return n;
}

/** Formats an address parsed by {@link parseIp}. */
export function formatIp(n: number): string {
  return `${n >>> 24}.${(n >>> 16) & 255}.${(n >>> 8) & 255}.${n & 255}`;
}

/** A range of IPv4 addresses; the host bits of `base` are 0. */
export interface Cidr {
  base: number;
  size: number;
}

/** Parses a range such as `10.0.0.0/8`; undefined if `text` is invalid. */
export function parseCidr(text: string): Cidr | undefined {
  const [address = "", bits = "", more] = text.split("/");
  const ip = parseIp(address);
  if (ip === undefined || more !== undefined || !/^\d{1,2}$/.test(bits) || Number(bits) > 32)
    return undefined;
  const size = Number(bits);
  return { base: ip & maskOf(size), size };
}

export function formatCidr({ base, size }: Cidr): string {
  return `${formatIp(base)}/${size}`;
}

export function overlaps(a: Cidr, b: Cidr): boolean {
  const mask = maskOf(Math.min(a.size, b.size));
  return (a.base & mask) === (b.base & mask);
}

export function contains(range: Cidr, ip: number): boolean {
  return (ip & maskOf(range.size)) === range.base;
}

function maskOf(size: number): number {
  return size === 0 ? 0 : -1 << (32 - size);
}
