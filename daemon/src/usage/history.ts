// | step   | span       | in memory | on disk | computed from                              |
// |--------|------------|-----------|---------|--------------------------------------------|
// | 5 s    | 15 minutes | yes       | no      | samples; after a restart, from the minutes |
// | 1 min  | 6 hours    | yes       | yes     | samples                                    |
// | 10 min | a week     | no        | yes     | the minutes                                |
import { join } from "node:path";
import { type Logger, type Millis, messageOf, Semaphore } from "@creel/shared";
import type { HistoryReply, HistoryRequest } from "@creel/shared/gen/cluster/v1/usage.ts";
import { RESOLUTIONS } from "@creel/shared/usage-series";
import { RingBuffer } from "./ring.ts";
import { MAX_NAME_BYTES, type Row, StepFile } from "./step-file.ts";

/** A series takes 24 KB of memory. At this limit, a new series can only replace a stale one. */
const MAX_SERIES = 250;
const STALE_MS = 15 * 60_000;
const MAX_WAITING_READS = 64;
const [SECONDS, MINUTES, WEEK] = RESOLUTIONS;
const MINUTE_MS = MINUTES.step * 1000;
const MINUTES_PER_STEP = WEEK.step / MINUTES.step;

export interface HistoryOptions {
  dataRoot: string;
  /** The start of its files' names. */
  name: string;
  columns: readonly string[];
  /** Recorded for missing values: 0, or NaN for "not measured". */
  absent: number;
  logger: Logger;
}

interface Series {
  seconds: RingBuffer;
  minutes: RingBuffer;
  writtenAt: Millis;
}

/** A week of metrics, in bounded memory and disk space. Errors of the disk are logged, and only cause gaps. */
export class UsageHistory {
  readonly #options: HistoryOptions;
  /** Ordered from least to most recently written. */
  readonly #series = new Map<string, Series>();
  /** The minutes in which any series was measured. */
  readonly #measured = new RingBuffer(MINUTES.step, MINUTES.count, 0);
  readonly #files: Record<"minutes" | "week", StepFile>;
  readonly #unsaved = new Set<number>();
  readonly #reads = new Semaphore(1, MAX_WAITING_READS);
  readonly #loaded: Promise<void>;
  #saved: Promise<void>;
  #lastMinute: number | undefined;
  #isFailing = false;

  /** Begins to load the history up to `now`. */
  constructor(options: HistoryOptions, now: Millis) {
    const { dataRoot, name, columns } = options;
    const file = ({ step, count }: (typeof RESOLUTIONS)[number]) =>
      new StepFile(join(dataRoot, "metrics", `${name}-${step}s`), {
        columns,
        // one more for the step that is not complete
        slots: count + 1,
        rows: MAX_SERIES,
      });
    this.#options = options;
    this.#files = { minutes: file(MINUTES), week: file(WEEK) };
    this.#loaded = this.#load(now).catch((error) => this.#warn("read", error));
    this.#saved = this.#loaded;
  }

  /** Records the mean values of a span of time. The first sample of each minute is saved at once, with those before it. */
  add(from: Millis, to: Millis, sample: [series: string, values: Partial<Record<string, number>>][]): void {
    const { columns, absent } = this.#options;
    const rows = sample.map(
      ([series, values]): Row => [series, columns.map((name) => values[name] ?? absent)],
    );
    this.#remember(from, to, rows);
    const last = Math.floor(to / MINUTE_MS);
    const oldest = last - MINUTES.count;
    for (const minute of this.#unsaved) if (minute < oldest || minute > last) this.#unsaved.delete(minute);
    for (let minute = Math.max(Math.floor(from / MINUTE_MS), oldest); minute * MINUTE_MS < to; minute++)
      this.#unsaved.add(minute);
    if (last !== this.#lastMinute) void this.save();
    this.#lastMinute = last;
  }

  /** Writes the unsaved minutes. Never rejects: after an error, the next call writes them. */
  save(): Promise<void> {
    this.#saved = this.#saved.then(async () => {
      const minutes = [...this.#unsaved];
      if (minutes.length === 0) return;
      this.#unsaved.clear();
      try {
        const steps = new Set(minutes.map((minute) => Math.floor(minute / MINUTES_PER_STEP)));
        await this.#files.week.write(steps, (step) => this.#rows(WEEK.step, step, this.#series.keys()));
        await this.#files.minutes.write(minutes, (step) =>
          this.#rows(MINUTES.step, step, this.#series.keys()),
        );
        this.#isFailing = false;
      } catch (error) {
        for (const minute of minutes) this.#unsaved.add(minute);
        if (!this.#isFailing) this.#warn("save", error);
        this.#isFailing = true;
      }
    });
    return this.#saved;
  }

  /** The sum of some series, up to the last complete step before `now`. */
  async read({ series, step, count }: HistoryRequest, now: Millis): Promise<HistoryReply> {
    const length = Math.min(count, RESOLUTIONS.find((each) => each.step === step)?.count ?? 0);
    const first = Math.floor(now / 1000 / step) - length;
    const wanted = new Set(series);
    await this.#loaded;
    const sums = Array.from({ length }, (_, i) => sumOf(this.#rows(step, first + i, wanted)));
    if (step === WEEK.step)
      await this.#reads.run(async () => {
        try {
          for await (const [at, rows] of this.#files.week.read(first, length, wanted))
            sums[at - first] ??= sumOf(rows);
        } catch (error) {
          this.#warn("read", error);
        }
      });
    if (!sums.some(Boolean)) return { columns: {} };
    const columns = this.#options.columns.map((name, column) => [
      name,
      { values: sums.map((sum) => sum?.[column] ?? Number.NaN) },
    ]);
    return { columns: Object.fromEntries(columns) };
  }

  async #load(now: Millis): Promise<void> {
    const first = Math.max(0, Math.floor(now / MINUTE_MS) - MINUTES.count);
    for await (const [minute, rows] of this.#files.minutes.read(first, MINUTES.count + 1))
      this.#remember(minute * MINUTE_MS, Math.min((minute + 1) * MINUTE_MS, now), rows, now);
  }

  #remember(from: Millis, to: Millis, rows: Row[], now = to): void {
    this.#measured.add(from, to, []);
    for (const [name, values] of rows) {
      const series = this.#series.get(name) ?? this.#newSeries(name, to);
      if (!series) continue;
      series.writtenAt = to;
      this.#series.delete(name);
      this.#series.set(name, series);
      if (now - to < SECONDS.step * SECONDS.count * 1000) series.seconds.add(from, to, values);
      series.minutes.add(from, to, values);
    }
  }

  /** Undefined if there is no room for it. */
  #newSeries(name: string, now: Millis): Series | undefined {
    // the name comes from a container's label
    if (Buffer.byteLength(name) > MAX_NAME_BYTES) return undefined;
    const [oldest] = this.#series;
    if (oldest && this.#series.size >= MAX_SERIES) {
      if (Math.abs(now - oldest[1].writtenAt) < STALE_MS) return undefined;
      this.#series.delete(oldest[0]);
    }
    const ring = ({ step, count }: (typeof RESOLUTIONS)[number]) =>
      new RingBuffer(step, count, this.#options.columns.length);
    return { seconds: ring(SECONDS), minutes: ring(MINUTES), writtenAt: now };
  }

  /** The rows that are in memory for one step of a resolution. */
  #rows(resolution: number, step: number, names: Iterable<string>): Row[] {
    // most steps of the week are only on disk
    const minutes = resolution === WEEK.step ? this.#measuredMinutes(step) : undefined;
    if (minutes?.length === 0) return [];
    return [...names].flatMap((name): Row[] => {
      const series = this.#series.get(name);
      const ring = resolution === SECONDS.step ? series?.seconds : series?.minutes;
      const values = minutes ? this.#meanOf(minutes.map((minute) => ring?.at(minute))) : ring?.at(step);
      return values ? [[name, values]] : [];
    });
  }

  #measuredMinutes(step: number): number[] {
    const minutes = Array.from({ length: MINUTES_PER_STEP }, (_, i) => step * MINUTES_PER_STEP + i);
    return minutes.filter((minute) => this.#measured.at(minute));
  }

  /** A minute without the series counts as `absent`, or a task that moves would count fully on both nodes. */
  #meanOf(minutes: (number[] | undefined)[]): number[] | undefined {
    if (!minutes.some(Boolean)) return undefined;
    const { columns, absent } = this.#options;
    return columns.map((_, column) => {
      const known = minutes.map((row) => row?.[column] ?? absent).filter((value) => !Number.isNaN(value));
      return known.reduce((a, b) => a + b, 0) / known.length;
    });
  }

  #warn(verb: "read" | "save", error: unknown): void {
    this.#options.logger.warn({ error: messageOf(error) }, `cannot ${verb} the history of metrics`);
  }
}

function sumOf(rows: Row[]): number[] | undefined {
  return rows[0]?.[1].map((_, column) => rows.reduce((sum, [, values]) => sum + (values[column] ?? 0), 0));
}
