import { type DestinationStream, type Logger as Pino, pino } from "pino";

/** A structured logger. */
export type Logger = Pino;

/** The levels of `--log-level`, as with dockerd. */
export const LOG_LEVELS = ["debug", "info", "warn", "error", "fatal"] as const;

const SECRET_NAMES = [
  "token",
  "joinToken",
  "JoinToken",
  "JoinTokens",
  "key",
  "caKey",
  "signingKey",
  "raftKey",
  "password",
  "authorization",
  "x-registry-auth",
];
const SECRET_PATHS = SECRET_NAMES.flatMap((name) =>
  ["", "*", "*.*"].map((parent) => {
    const last = name.includes("-") ? `["${name}"]` : name;
    if (parent === "") return last;
    return last.startsWith("[") ? `${parent}${last}` : `${parent}.${last}`;
  }),
);

const JOIN_TOKEN = /SWMTKN-1-[0-9a-z]+-[0-9a-z]+/g;
const PRIVATE_KEY = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----[\s\S]*?(?:-----END \1-----|$)/g;

/** Replaces join tokens and private keys in a text. */
export function redactSecrets(text: string): string {
  return text.replace(JOIN_TOKEN, "SWMTKN-[secret]").replace(PRIVATE_KEY, "[secret key]");
}

/** Matches retry messages, which repeat for as long as a failure lasts. */
const RETRY_MESSAGE = /; (?:retrying|reconnecting)$/;
const RETRY_BURST = 20;
const RETRY_LOG_INTERVAL_MS = 60_000;

/**
 * Allows a burst of each message, then one per minute. The returned function gives the number suppressed since the last logged
 * one, or undefined to suppress this one.
 */
function throttle(): (message: string) => number | undefined {
  const messages = new Map<string, { until: number; skipped: number }>();
  return (message) => {
    const now = performance.now();
    const { until = now, skipped = 0 } = messages.get(message) ?? {};
    const passes = until - now <= (RETRY_BURST - 1) * RETRY_LOG_INTERVAL_MS;
    messages.set(
      message,
      passes
        ? { until: Math.max(until, now) + RETRY_LOG_INTERVAL_MS, skipped: 0 }
        : { until, skipped: skipped + 1 },
    );
    return passes ? skipped : undefined;
  };
}

/** Drops the lines that cannot be written, as on a full disk. pino's own destination would throw, or keep them all in memory. */
function standardError(): DestinationStream {
  const open = (): DestinationStream =>
    pino.destination({ dest: 2, sync: true }).on("error", () => {
      current = open();
    });
  let current = open();
  return { write: (line) => current.write(line) };
}

const thresholds = new WeakMap<Logger, (level: string) => void>();

/**
 * Creates a logger that writes JSON lines to standard error. Redacts fields with the names of secrets, and join tokens and
 * private keys anywhere in a line. Messages that end in "; retrying" or "; reconnecting" are throttled unless the level is
 * debug, so that a persistent failure does not fill the disk.
 */
export function createLogger(level: string, fields: Record<string, unknown> = {}): Logger {
  let lowest = pino.levels.values[level] ?? 0;
  const admit = throttle();
  const logger = pino(
    {
      // The hook filters by level: unlike pino's own level, it can be changed for children that already exist.
      level: LOG_LEVELS[0],
      base: fields,
      redact: { paths: SECRET_PATHS, censor: "[secret]" },
      timestamp: pino.stdTimeFunctions.isoTime,
      hooks: {
        logMethod(args, method, number) {
          if (number < lowest) return;
          const [fields, message] = args as unknown[];
          const isRetry = typeof message === "string" && RETRY_MESSAGE.test(message);
          if (!isRetry || lowest <= pino.levels.values.debug!) return method.apply(this, args);
          const skipped = admit(message);
          if (skipped !== undefined)
            method.call(this, { ...(fields as object), ...(skipped > 0 && { skipped }) }, message);
        },
        streamWrite: redactSecrets,
      },
    },
    standardError(),
  );
  thresholds.set(logger, (next) => {
    lowest = pino.levels.values[next] ?? lowest;
  });
  return logger;
}

/** Changes the level of a logger of {@link createLogger} and of all its children. */
export function setLogLevel(logger: Logger, level: string): void {
  thresholds.get(logger)?.(level);
}
