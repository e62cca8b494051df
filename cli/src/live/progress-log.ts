import { printable } from "@creel/shared/client/printable";
import type { Clock, Millis } from "@creel/shared/clock";
import type { Context } from "../context.ts";
import { canRedraw } from "../output/live-region.ts";
import { StatusLines, type StatusRow } from "../output/status-lines.ts";

/** A wait is logged after this long. It exceeds the default stop grace period, which many containers always use up. */
const LONG_WAIT_MS = 15_000;
const REMINDER_MS = 60_000;

/** The reason why one object is waiting. */
export interface Wait extends StatusRow {
  subject: string;
  /** A stable key for the reason, which stays the same when counts or names in the text change. */
  reason: string;
  /** Another line explains it, so it is logged only with `--verbose`. */
  isImplied?: boolean;
}

/** The options that select how much progress is shown. */
export interface ProgressOptions {
  quiet?: boolean;
  verbose?: boolean;
  json?: boolean;
}

interface TrackedWait {
  reason: string;
  since: Millis;
  reasonSince: Millis;
  loggedAt: Millis;
  logged?: string;
}

/** "0.4s", "24s", "3m5s" */
export function elapsedText(ms: Millis): string {
  if (ms < 950) return `${(Math.max(ms, 0) / 1000).toFixed(1)}s`;
  const seconds = Math.round(ms / 1000);
  return seconds < 60 ? `${seconds}s` : `${Math.floor(seconds / 60)}m${seconds % 60}s`;
}

/** Prints milestones. A terminal shows the current waits below them; a log gets only long waits. */
export class ProgressLog {
  readonly #context: Pick<Context, "print" | "warn">;
  readonly #clock: Pick<Clock, "now">;
  readonly #options: ProgressOptions;
  readonly #live: StatusLines | undefined;
  readonly #waits = new Map<string, TrackedWait>();

  constructor(
    context: Pick<Context, "print" | "warn">,
    clock: Pick<Clock, "now">,
    o: ProgressOptions,
    isTerminal = canRedraw(),
  ) {
    this.#context = context;
    this.#clock = clock;
    this.#options = o;
    this.#live = isTerminal && !o.verbose && !o.json ? new StatusLines(false) : undefined;
  }

  milestone(line: string): void {
    this.#live?.clear();
    if (!this.#options.quiet) this.#context.print(line);
  }

  /** Warnings are printed even with `--quiet`. */
  warn(line: string): void {
    this.#live?.clear();
    this.#context.warn(line);
  }

  /** Replaces the set of current waits. No timer is needed, because the managers resend their state every second. */
  waiting(waits: Wait[]): void {
    const { quiet, verbose } = this.#options;
    if (quiet) return;
    if (this.#live) {
      this.#live.showRows(waits);
      return;
    }
    const relevant = waits.filter(({ isImplied }) => verbose || !isImplied);
    const subjects = new Set(relevant.map(({ subject }) => subject));
    for (const subject of this.#waits.keys()) if (!subjects.has(subject)) this.#waits.delete(subject);
    for (const wait of relevant) this.#log(wait);
  }

  #log({ subject, reason, text, detail }: Wait): void {
    const now = this.#clock.now();
    const wait: TrackedWait = this.#waits.get(subject) ?? {
      reason,
      since: now,
      reasonSince: now,
      loggedAt: now,
    };
    this.#waits.set(subject, wait);
    if (wait.reason !== reason) Object.assign(wait, { reason, reasonSince: now });
    const line = printable(detail ? `${text}; ${detail}` : text);
    const { verbose } = this.#options;
    const key = verbose ? line : reason;
    const shouldLogChange = wait.logged !== key && (verbose || now - wait.reasonSince >= LONG_WAIT_MS);
    // The periodic reminder also covers crash loops, where the reason keeps changing.
    if (!shouldLogChange && now - wait.loggedAt < REMINDER_MS) return;
    Object.assign(wait, { logged: key, loggedAt: now });
    const waited = now - wait.since;
    this.#context.print(waited < LONG_WAIT_MS ? line : `${line} (${elapsedText(waited)} so far)`);
  }
}
