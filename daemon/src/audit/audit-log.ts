import { closeSync, fstatSync, mkdirSync, openSync, renameSync, writeSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { join } from "node:path";
import type { AuditTopic } from "@creel/api";
import { type Logger, messageOf, unless } from "@creel/shared";
import type { AuditEntry } from "@creel/shared/api/users";
import type { AuditRequest } from "@creel/shared/gen/cluster/v1/users.ts";

/** Size at which a topic's file is rotated. With one rotated file, a topic retains more than 10,000 entries. */
const MAX_BYTES = 2 << 20;
const TOPICS: AuditTopic[] = ["cluster", "node", "refused"];

/** This node's audit log, as JSON lines. Each topic has its own files, so a busy topic cannot evict the others. */
export class AuditLog {
  readonly #dir: string;
  readonly #logger: Logger;
  readonly #maxBytes: number;
  readonly #files = new Map<AuditTopic, { descriptor: number; size: number }>();
  #error = "";

  constructor(dir: string, logger: Logger, maxBytes = MAX_BYTES) {
    this.#dir = dir;
    this.#logger = logger;
    this.#maxBytes = maxBytes;
  }

  /** Never throws: a full disk must not stop an admin from freeing space. The entry then goes to creeld's log. */
  add(topic: AuditTopic, entry: AuditEntry): void {
    try {
      const file = this.#fileOf(topic);
      // a leading newline terminates any line that was truncated by a crash or a full disk
      const line = Buffer.from(`\n${JSON.stringify(entry)}`);
      for (let written = 0; written < line.length; ) written += writeSync(file.descriptor, line, written);
      file.size += line.length;
      this.#error = "";
    } catch (error) {
      this.#error = messageOf(error);
      this.#logger.warn({ error: this.#error, entry }, "could not write to the audit log");
    }
  }

  /** The newest entries that match, oldest first. */
  async read({ since, user, limit }: AuditRequest): Promise<AuditEntry[]> {
    const found: AuditEntry[] = [];
    for (const topic of TOPICS) {
      const end = found.length + limit;
      for (const name of [`${topic}.log`, `${topic}.log.1`]) {
        if (found.length === end) break;
        const lines =
          (await readFile(join(this.#dir, name), "utf8").catch(unless("ENOENT")))?.split("\n") ?? [];
        for (let i = lines.length - 1; i >= 0 && found.length < end; i--) {
          const entry = parseEntry(lines[i]!);
          if (entry && Date.parse(entry.Time) >= since && (user === "" || entry.User === user))
            found.push(entry);
        }
      }
    }
    return newest(found.reverse(), limit);
  }

  /** For `docker info`. */
  warnings(): string[] {
    return this.#error === "" ? [] : [`WARNING: the audit log cannot be written: ${this.#error}`];
  }

  close(): void {
    for (const { descriptor } of this.#files.values()) closeSync(descriptor);
    this.#files.clear();
  }

  #fileOf(topic: AuditTopic): { descriptor: number; size: number } {
    const path = join(this.#dir, `${topic}.log`);
    const open = this.#files.get(topic);
    if (open && open.size < this.#maxBytes) return open;
    if (open) {
      this.#files.delete(topic);
      closeSync(open.descriptor);
      renameSync(path, `${path}.1`);
    }
    mkdirSync(this.#dir, { recursive: true, mode: 0o700 });
    const descriptor = openSync(path, "a", 0o600);
    const file = { descriptor, size: fstatSync(descriptor).size };
    this.#files.set(topic, file);
    return file;
  }
}

/** The last `limit` entries by their time. */
export function newest(entries: AuditEntry[], limit: number): AuditEntry[] {
  return entries.toSorted((a, b) => Date.parse(a.Time) - Date.parse(b.Time)).slice(-limit);
}

/** Returns undefined for a malformed line. */
export function parseEntry(line: string): AuditEntry | undefined {
  try {
    const entry = JSON.parse(line) as AuditEntry;
    return Number.isNaN(Date.parse(entry.Time)) ? undefined : entry;
  } catch {
    // a crash may have cut the line off
    return undefined;
  }
}
