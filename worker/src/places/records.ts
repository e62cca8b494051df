import { existsSync, readFileSync, renameSync } from "node:fs";
import { dropOldest, type Logger, type Millis, messageOf, Semaphore } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";
import type { Disk } from "./disk.ts";

const MAX_RECORDS = 2_000;

/**
 * The persisted record of a volume or host directory. Stored elsewhere, since programs such as initdb need an empty directory.
 */
export interface PlaceRecord {
  path: string;
  /** Undefined within the data root, which may move to another disk with all that it contains. */
  disk?: Disk | undefined;
  /** Docker allows a writable mount of a read-only file system, so that alone is no failure. */
  wasWritable: boolean;
  /** See `Place.writers`. */
  writers: Record<string, Millis>;
  /** When a task last started on it while it was empty. */
  emptyAt?: Millis;
}

/** The records by the names of their places, least recently used first. */
export class PlaceRecords {
  readonly #file: string;
  readonly #logger: Logger;
  readonly #writes = new Semaphore(1);
  #records = new Map<string, PlaceRecord>();
  #isSaved = true;
  /** Where an unreadable file is kept. It outlasts restarts, as evidence that records are missing. */
  #damaged: string;

  constructor(file: string, logger: Logger) {
    this.#file = file;
    this.#logger = logger;
    this.#damaged = `${file}.damaged`;
    try {
      this.#records = new Map(JSON.parse(readFileSync(file, "utf8")));
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code === "ENOENT") return;
      logger.error({ file, error: messageOf(error) }, "cannot read the recorded disks");
      try {
        renameSync(file, this.#damaged);
      } catch {
        // the data root is read-only
        this.#damaged = file;
      }
    }
  }

  /** The unreadable file, until the operator deletes it. Meanwhile, a place without a record may have had one. */
  damagedFile(): string | undefined {
    return existsSync(this.#damaged) ? this.#damaged : undefined;
  }

  get(name: string): PlaceRecord | undefined {
    return this.#records.get(name);
  }

  entries(): [string, PlaceRecord][] {
    return [...this.#records];
  }

  set(name: string, record: PlaceRecord): void {
    this.#isSaved &&= JSON.stringify(record) === JSON.stringify(this.#records.get(name));
    this.#records.delete(name);
    this.#records.set(name, record);
    dropOldest(this.#records, MAX_RECORDS);
  }

  /** Never rejects, since a full disk must not keep tasks from starting. The next call tries again. */
  save(): Promise<void> {
    return this.#writes.run(async () => {
      if (this.#isSaved) return;
      this.#isSaved = true;
      await writeDurably(this.#file, JSON.stringify(this.entries()), { mode: 0o600 }).catch(
        (error: unknown) => {
          this.#isSaved = false;
          this.#logger.warn({ error: messageOf(error) }, "cannot save the recorded disks");
        },
      );
    });
  }
}
