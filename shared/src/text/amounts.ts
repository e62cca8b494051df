/** Bytes in decimal units, as Docker's: "1.23MB". */
export function humanSize(bytes: number): string {
  return sizeText(bytes, 1000, 3);
}

/** Bytes in binary units, as Docker's `info`: "7.653GiB". */
export function binarySize(bytes: number): string {
  return sizeText(bytes, 1024, 4);
}

/** Formats bytes in the largest fitting unit, with `digits` significant digits. */
export function sizeText(bytes: number, base: 1000 | 1024, digits: number): string {
  const units =
    base === 1000 ? ["B", "kB", "MB", "GB", "TB", "PB"] : ["B", "KiB", "MiB", "GiB", "TiB", "PiB"];
  let value = bytes;
  let unit = 0;
  for (; value >= base && unit < units.length - 1; unit++) value /= base;
  return `${Number(value.toPrecision(digits))}${units[unit]}`;
}

/** A number with its noun: "1 task", "3 tasks". */
export function plural(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? "" : "s"}`;
}
