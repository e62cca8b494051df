const NANOSECONDS = new Map(
  Object.entries({
    ns: 1,
    us: 1e3,
    µs: 1e3,
    μs: 1e3,
    ms: 1e6,
    s: 1e9,
    m: 60e9,
    h: 3_600e9,
    d: 86_400e9,
    w: 604_800e9,
  }),
);

/** Splits a duration into number-and-unit parts; undefined if malformed. `nanos` is undefined for an unknown unit. */
export function durationParts(text: string): { unit: string; nanos?: number }[] | undefined {
  const found = [...text.matchAll(/(\d+(?:\.\d*)?|\.\d+)([^\d.]*)/gy)];
  if (text === "" || found.reduce((length, [part]) => length + part.length, 0) < text.length)
    return undefined;
  return found.map(([, number, unit = ""]) => {
    const [amount, factor] = [Number(number), NANOSECONDS.get(unit)];
    return { unit, nanos: factor && amount * factor };
  });
}

/** Parses a Go duration, extended with days and weeks, into nanoseconds: `500ms`, `1.5h`, `7d12h`, `0`. Undefined if invalid. */
export function durationInNanos(text: string): number | undefined {
  if (text === "0") return 0;
  const total = durationParts(text)?.reduce((sum, { nanos = Number.NaN }) => sum + nanos, 0);
  return total !== undefined && Number.isFinite(total) ? Math.round(total) : undefined;
}

/** Like {@link durationInNanos}, in whole milliseconds, rounded up so that no short duration becomes 0. */
export function durationInMillis(text: string): number | undefined {
  const nanos = durationInNanos(text);
  if (nanos === undefined) return undefined;
  // beyond this, the nanoseconds are not exact
  return Number.isSafeInteger(nanos) ? Math.ceil(nanos / 1e6) : Math.round(nanos / 1e6);
}

/** Milliseconds as `docker ps` shows them (HumanDuration of go-units): "About a minute", "3 weeks". */
export function humanDuration(ms: number): string {
  const seconds = Math.floor(ms / 1000);
  if (seconds < 1) return "Less than a second";
  if (seconds === 1) return "1 second";
  if (seconds < 60) return `${seconds} seconds`;
  const minutes = Math.floor(seconds / 60);
  if (minutes === 1) return "About a minute";
  if (minutes < 60) return `${minutes} minutes`;
  const hours = Math.round(seconds / 3_600);
  if (hours === 1) return "About an hour";
  if (hours < 48) return `${hours} hours`;
  if (hours < 24 * 7 * 2) return `${Math.floor(hours / 24)} days`;
  if (hours < 24 * 30 * 2) return `${Math.floor(hours / 24 / 7)} weeks`;
  if (hours < 24 * 365 * 2) return `${Math.floor(hours / 24 / 30)} months`;
  return `${Math.floor(seconds / 86_400 / 365)} years`;
}

/** Formats a duration in label syntax: `90s`, `5m`, `2h`. */
export function exactDuration(ms: number): string {
  if (ms % 3_600_000 === 0) return `${ms / 3_600_000}h`;
  return ms % 60_000 === 0 ? `${ms / 60_000}m` : `${ms / 1000}s`;
}
