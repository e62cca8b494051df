/**
 * Durations are nanoseconds in Docker's API. The cluster stores milliseconds, rounded up so that no short
 * duration becomes 0, which often means a default, plus a correction that restores the exact value.
 */
export function toMillis(nanos: number | null | undefined): number {
  const value = nanos ?? 0;
  // above 2^53, JSON's numbers are only exact to less than a microsecond
  return Number.isSafeInteger(value) ? Math.ceil(value / 1e6) : Math.round(value / 1e6);
}

/**
 * The correction to {@link toMillis}, in nanoseconds: a negative number, or undefined for whole milliseconds.
 */
export function restOfMillis(nanos: number | null | undefined): number | undefined {
  const value = nanos ?? 0;
  return (Number.isSafeInteger(value) && value - toMillis(value) * 1e6) || undefined;
}

/** The exact duration, which may be larger than a JavaScript number can be without losing precision. */
export function toNanos(millis: number, rest = 0): number {
  const exact = BigInt(millis) * 1_000_000n + BigInt(rest);
  return exact <= Number.MAX_SAFE_INTEGER ? Number(exact) : exactNumber(exact.toString());
}

/**
 * A JSON number that is too large to be exact as a JavaScript number. It can only be used for serialization.
 */
export function exactNumber(digits: string): number {
  return (JSON as unknown as { rawJSON(source: string): number }).rawJSON(digits);
}
