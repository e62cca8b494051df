import { readFileSync } from "node:fs";
import { type Clock, dropOldest, type Logger, messageOf, Semaphore } from "@creel/shared";
import { writeDurably } from "@creel/shared/durable-file";
import { digestOf, fullName, withoutDigest } from "@creel/shared/image-reference";

const MAX_TAGS = 1_000;

/** The image that a task has run under a tag, and since when, in seconds since the epoch. */
export interface UsedTag {
  digest: string;
  since: number;
}

/**
 * Remembers which digest each tag resolved to for this node's tasks. Tasks pull by digest, so the tag would otherwise be lost
 * together with the node that built the image.
 */
export class UsedTags {
  readonly #path: string;
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #tags: Map<string, UsedTag>;
  readonly #saving = new Semaphore(1);

  constructor(path: string, clock: Clock, logger: Logger) {
    this.#path = path;
    this.#clock = clock;
    this.#logger = logger;
    this.#tags = read(path);
  }

  get(ref: string): UsedTag | undefined {
    return this.#tags.get(fullName(ref));
  }

  /** Records that a task runs `name:tag@digest`; references without a digest are ignored. Never rejects. */
  async record(ref: string): Promise<void> {
    const digest = digestOf(ref);
    const tag = fullName(withoutDigest(ref));
    if (digest === undefined || this.#tags.get(tag)?.digest === digest) return;
    this.#tags.delete(tag);
    this.#tags.set(tag, { digest, since: Math.floor(this.#clock.now() / 1000) });
    dropOldest(this.#tags, MAX_TAGS);
    try {
      await this.#saving.run(() => writeDurably(this.#path, JSON.stringify([...this.#tags])));
    } catch (error) {
      this.#logger.warn({ error: messageOf(error) }, "could not save the tags of the tasks' images");
    }
  }
}

function read(path: string): Map<string, UsedTag> {
  try {
    return new Map(JSON.parse(readFileSync(path, "utf8")) as [string, UsedTag][]);
  } catch {
    // missing or damaged: other nodes know the tags, too
    return new Map();
  }
}
