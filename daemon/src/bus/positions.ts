import { readFileSync } from "node:fs";
import { type Clock, type Logger, messageOf, Semaphore, type Timer } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";

const SAVE_INTERVAL_MS = 2_000;

interface Stored {
  /** When publishing began: older lines and events are not published. */
  since: string;
  /** Time of the last published event. */
  events: string;
  /** Time of the last published line of each container. */
  logs: Record<string, string>;
}

/** How far events and logs have been published, in nanoseconds since the epoch; survives restarts of the daemon. */
export class Positions {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #stored: Stored;
  readonly #saving = new Semaphore(1);
  #timer: Timer | undefined;

  constructor(path: string, clock: Clock, logger: Logger) {
    this.#path = path;
    this.#clock = clock;
    this.#logger = logger;
    const now = `${clock.now()}000000`;
    const stored = readStored(path);
    this.#stored = { since: now, events: now, logs: {}, ...stored };
    // after a crash, publishing continues from here
    if (stored.since === undefined) void this.save();
  }

  get events(): string {
    return this.#stored.events;
  }
  set events(time: string) {
    this.#stored.events = time;
    this.#changed();
  }

  log(container: string): string {
    return this.#stored.logs[container] ?? this.#stored.since;
  }
  setLog(container: string, time: string): void {
    this.#stored.logs[container] = time;
    this.#changed();
  }
  /** Forgets containers that no longer exist. */
  keep(existing: ReadonlySet<string>): void {
    for (const id of Object.keys(this.#stored.logs)) if (!existing.has(id)) this.forget(id);
  }
  forget(container: string): void {
    delete this.#stored.logs[container];
    this.#changed();
  }

  /** Writes the positions. A failure, for example a full disk, is logged; the next change writes them again. */
  async save(): Promise<void> {
    this.#timer?.cancel();
    this.#timer = undefined;
    try {
      await this.#saving.run(() => writeDurably(this.#path, JSON.stringify(this.#stored), { mode: 0o600 }));
    } catch (error) {
      this.#logger.warn({ error: messageOf(error) }, "could not save how far logs have been published");
    }
  }

  #changed(): void {
    this.#timer ??= this.#clock.after(SAVE_INTERVAL_MS, () => void this.save());
  }
}

function readStored(path: string): Partial<Stored> {
  try {
    return JSON.parse(readFileSync(path, "utf8")) as Partial<Stored>;
  } catch {
    // the first start, or a damaged file
    return {};
  }
}
