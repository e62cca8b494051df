import { invalid } from "@creel/shared";

/** Go's zero time, which Docker returns for "never". */
export const ZERO_TIME = "0001-01-01T00:00:00Z";
/** For fields in which 0 is a regular time. */
export const EPOCH = "1970-01-01T00:00:00Z";

/** Formats nanoseconds since the epoch as RFC 3339, without trailing zeros as Go does; returns `zero` for 0. */
export function fromNanos(nanos: string, zero: string = ZERO_TIME): string {
  if (nanos === "" || nanos === "0") return zero;
  const value = BigInt(nanos);
  const seconds = value / 1_000_000_000n;
  const rest = (value % 1_000_000_000n)
    .toString()
    .padStart(9, "0")
    .replace(/(?<!0)0+$/, "");
  const whole = new Date(Number(seconds) * 1000).toISOString().slice(0, 19);
  return rest === "" ? `${whole}Z` : `${whole}.${rest}Z`;
}

/** Formats milliseconds since the epoch; 0 becomes Go's zero time. */
export function fromMillis(millis: number): string {
  return millis === 0 ? ZERO_TIME : new Date(millis).toISOString();
}

/** Whole seconds since the epoch. */
export function nanosToSeconds(nanos: string): number {
  return nanos === "" ? 0 : Number(BigInt(nanos) / 1_000_000_000n);
}

/** Whether `a` is later than `b`, without the cost of BigInt. */
export function isLater(a: string, b: string): boolean {
  return a.length === b.length ? a > b : a.length > b.length;
}

/** Parses a time from a client, in seconds or RFC 3339, to nanoseconds since the epoch; "0" for "". */
export function parseTimestamp(name: string, value: string): string {
  if (value === "" || value === "0") return "0";
  const seconds = /^(-?\d{1,12})(?:\.(\d{1,9}))?$/.exec(value);
  if (seconds)
    return (BigInt(seconds[1]!) * 1_000_000_000n + BigInt((seconds[2] ?? "").padEnd(9, "0"))).toString();
  const millis = Date.parse(value);
  if (Number.isNaN(millis)) {
    throw invalid(
      `invalid value for "${name}": "${value}" is not a time: use seconds since the epoch, or RFC 3339`,
    );
  }
  const fraction = /\.(\d{1,9})/.exec(value)?.[1] ?? "";
  return (BigInt(Math.floor(millis / 1000)) * 1_000_000_000n + BigInt(fraction.padEnd(9, "0"))).toString();
}
