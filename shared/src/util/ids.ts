import type { Random } from "./random.ts";

const DIGITS = "0123456789abcdefghijklmnopqrstuvwxyz";

/** Generates an id for a cluster object in Docker's format: 25 base-36 digits, of which the first is not 0. */
export function newId(random: Random): string {
  const bytes = random.bytes(25);
  let id = DIGITS.charAt(1 + (bytes[0]! % 35));
  for (let i = 1; i < 25; i++) id += DIGITS.charAt(bytes[i]! % 36);
  return id;
}

/** Orders IDs. `localeCompare` would load 3 MB of collation tables. */
export function compareIds(a: string, b: string): number {
  return Number(a > b) - Number(a < b);
}
