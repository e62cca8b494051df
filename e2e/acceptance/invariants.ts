// The invariants, as pure functions of what was observed. Each returns one line per violation. Times are in milliseconds.

export type Invariant = "visitors" | "data" | "exit codes" | "status" | "isolation" | "growth";

/** One page view followed by one write, or an error in the browser. */
export interface Visit {
  began: number;
  ended?: number;
  error?: string;
  /** The version that served the page. */
  version?: number;
  /** The version that had to serve it. Absent while a deployment is under way. */
  expected?: number;
}

/** Errors that the manual allows during an event. */
export interface Disruption {
  reason: string;
  /** Default: all errors. */
  only?: RegExp;
}

/** An acknowledged write. */
export interface Write {
  token: string;
  sent: number;
  acknowledged: number;
}

/** A period whose writes a restore has reported as lost. */
export interface LossWindow {
  volume: string;
  from: number;
  to: number;
}

/** A problem of `creel status --json`. */
export interface Problem {
  ID: string;
  Kind: string;
  Summary: string;
  Causes?: string[];
}

export interface StatusSample {
  at: number;
  problems: Problem[];
  /** The ids of work in progress, such as a deployment. It keeps an earlier alert from resolving. */
  pending?: string[];
}

/** What the webhook has received about a problem. */
export interface Alert extends Problem {
  at: number;
  State: "firing" | "resolved";
}

/** In bytes, summed over the nodes. */
export type Usage = Record<"disk" | "memory" | "Raft log", number>;

/** Invariant: visitors see no errors except those of a declared disruption. */
export function failedVisits(visits: Visit[], allowed: Disruption[]): string[] {
  const isAllowed = (error: string): boolean => allowed.some(({ only }) => only?.test(error) ?? true);
  const errors = visits.flatMap(({ error }) => (error === undefined || isAllowed(error) ? [] : [error]));
  return counted(errors, visits.length);
}

/** Invariant: after exit code 0, the requested version is served. */
export function wrongVersions(visits: Visit[]): string[] {
  const wrong = visits
    .filter(
      ({ version, expected }) => version !== undefined && expected !== undefined && version !== expected,
    )
    .map(({ version, expected }) => `version ${version} served instead of ${expected}`);
  return counted(wrong, visits.length);
}

function counted(lines: string[], total: number): string[] {
  return [...Map.groupBy(lines, String)].map(([line, all]) => `${line} (${all.length} of ${total} visits)`);
}

/** Reads the output of `creel backup restore`. The last time in a line is the point that it claims to reach. */
export function lossWindows(output: string, ended: number): LossWindow[] {
  const claims = output.matchAll(/^Restoring (.+?) from .*(?:backup \w+ of|up to) (\d{4}-[\d-]+T[\d:]+Z)/gm);
  const points = [...output.matchAll(/^ +(\S+): restores to (\S+Z);/gm)];
  // without WAL, there is one time for all volumes
  return (points.length > 0 ? points : [...claims]).flatMap(([, volumes = "", time = ""]) =>
    volumes.split(" and ").map((volume) => ({ volume, from: Date.parse(time), to: ended })),
  );
}

/** The acknowledged writes that a volume lacks outside its loss windows. */
export function lostWrites(
  writes: Write[],
  volume: string,
  stored: string[],
  windows: LossWindow[],
): Write[] {
  const found = new Set(stored);
  const own = windows.filter((window) => window.volume === volume);
  return writes.filter(
    ({ token, sent, acknowledged }) =>
      !found.has(token) && !own.some(({ from, to }) => acknowledged >= from && sent <= to),
  );
}

export const REPORT_WITHIN_MS = 90_000;

/** Invariant: once all visits have failed for 90 s, `status` and an alert report it. */
export function unreportedOutages(visits: Visit[], samples: StatusSample[], alerts: Alert[]): string[] {
  const found = new Set<string>();
  for (const { at, problems } of samples) {
    const from = visits.findLastIndex(({ began }) => began <= at - REPORT_WITHIN_MS);
    const next = visits.findLastIndex(({ began }) => began <= at) + 1;
    const period = visits.slice(from, next);
    if (from < 0 || period.some(({ error }) => !error)) continue;
    // The outage may have ended before the sample, unless a visit was still hanging or the next one failed too.
    if (!period.some(({ ended = 0 }) => ended > at) && !visits[next]?.error) continue;
    if (problems.length === 0) found.add("visitors have failed for 90 s, but status says that all is well");
    if (firingAt(alerts, at).length === 0) found.add("visitors have failed for 90 s, but no alert is firing");
  }
  return [...found];
}

function firingAt(alerts: Alert[], time: number): Alert[] {
  const latest = new Map(alerts.filter(({ at }) => at <= time).map((alert) => [alert.ID, alert]));
  return [...latest.values()].filter(({ State }) => State === "firing");
}

/**
 * Lists the problems and alerts after `since`, for a period in which nothing was broken. `kinds` limits it to those
 * kinds.
 */
export function falseAlarms(
  samples: StatusSample[],
  alerts: Alert[],
  since: number,
  kinds?: string[],
): string[] {
  // Alerts are batched, so one for an earlier problem may arrive late.
  const earlier = samples
    .filter(({ at }) => at <= since && at > since - 30_000)
    .flatMap(({ problems }) => problems);
  const reported = [
    ...samples.filter(({ at }) => at > since).flatMap(({ problems }) => problems),
    ...alerts.filter(
      ({ at, State, ID }) => at > since && State === "firing" && !earlier.some((each) => each.ID === ID),
    ),
  ].filter(({ Kind }) => kinds?.includes(Kind) ?? true);
  const line = ({ Kind, Summary, Causes = [] }: Problem): string =>
    `false alarm ${Kind}: ${[Summary, ...Causes].join("; ")}`;
  return [...new Map(reported.map((problem) => [problem.ID, line(problem)])).values()];
}

/**
 * Invariant: an alert resolves 10 s after its problem ends. Each recurrence quadruples that delay
 * (docs/monitor/alerts.md).
 */
export function staleAlerts(samples: StatusSample[], alerts: Alert[], now: number): string[] {
  return firingAt(alerts, now).flatMap(({ ID, Kind, at }) => {
    const listed = samples.map(({ problems }) => problems.some((problem) => problem.ID === ID));
    const occurrences = listed.filter((isListed, i) => isListed && !listed[i - 1]).length;
    const firings = alerts.filter((alert) => alert.ID === ID && alert.State === "firing").length;
    const hold = Math.min(10_000 * 4 ** (Math.max(occurrences, firings) - 1), 1_800_000);
    const lastSeen = Math.max(
      at,
      samples.findLast(({ pending }, i) => listed[i] || pending?.includes(ID))?.at ?? 0,
    );
    return now > lastSeen + hold + REPORT_WITHIN_MS ? [`the alert ${Kind} was never resolved`] : [];
  });
}

/** Invariant: production is the same before and after. */
export function changes(before: Record<string, string>, after: Record<string, string>): string[] {
  return Object.keys({ ...before, ...after })
    .filter((key) => before[key] !== after[key])
    .map(
      (key) => `production's ${key} changed from ${before[key] ?? "nothing"} to ${after[key] ?? "nothing"}`,
    );
}

/** The stack's history keeps ten deployments with their images, so usage may grow until it is full. */
const WARM_UP_SAMPLES = 12;
export const GROWTH_SAMPLES = 24;
const MIB = 2 ** 20;
const TOLERANCE: Usage = { disk: 16 * MIB, memory: 32 * MIB, "Raft log": 2 * MIB };

/**
 * Invariant: after the warm-up, the minimum usage does not rise in each successive third of the samples. One-time
 * steps and sawtooth patterns pass.
 */
export function steadyGrowth(samples: Usage[]): string[] {
  if (samples.length < GROWTH_SAMPLES) return [];
  const length = Math.floor((samples.length - WARM_UP_SAMPLES) / 3);
  return (Object.keys(TOLERANCE) as (keyof Usage)[]).flatMap((kind) => {
    const minimum = (thirdFromEnd: number): number =>
      samples
        .slice(-thirdFromEnd * length)
        .slice(0, length)
        .reduce((least, usage) => Math.min(least, usage[kind]), Infinity);
    const [first, second, third] = [minimum(3), minimum(2), minimum(1)];
    if (Math.min(second - first, third - second) <= TOLERANCE[kind]) return [];
    return [
      `${kind} keeps growing: ${[first, second, third].map((bytes) => Math.round(bytes / MIB)).join(", ")} MiB`,
    ];
  });
}
