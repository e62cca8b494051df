const UNITS = " kmgtp";

/** The bytes of a size like `64m` or `1.5GiB`, read as by Docker: all units are binary. Undefined if it is not a size. */
export function sizeInBytes(text: string): number | undefined {
  const match = /^(\d+(?:\.\d*)?|\.\d+)\s*([kmgtp])?i?b?$/i.exec(text.trim());
  if (match === null) return undefined;
  const [, number, unit = " "] = match;
  return Math.trunc(Number(number) * 1024 ** UNITS.indexOf(unit.toLowerCase()));
}
