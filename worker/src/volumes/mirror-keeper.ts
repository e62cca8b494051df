// Mirrors (mirror.ts) are a cache: they are evicted when their disk space is needed.
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { messageOf, type Timer } from "@creel/shared";
import { removeTree } from "@creel/shared/remove-tree";
import { freeShare } from "./disk-space.ts";
import type { VolumeEnvironment } from "./environment.ts";
import { FREE_FOR_STANDBY, Mirror, mirrorsIn, STANDBY } from "./mirror.ts";

/** The share of the disk that must be free for mirrors to be retained until the next backup. */
const FREE_TO_KEEP = 0.2;
const MAX_UNUSED_MS = 8 * 24 * 3_600_000;
/** Poll intervals for free disk space and for obsolete mirrors. */
const POLL_MS = { diskSpace: 1_000, obsolete: 60_000 };

type Environment = Pick<VolumeEnvironment, "dir" | "clock" | "logger">;

/** Evicts mirrors that are obsolete or when the disk fills, even while a backup is using other mirrors. */
export class MirrorKeeper {
  readonly #environment: Environment;
  readonly #inUse = new Set<string>();
  #trimmed: Promise<void> = Promise.resolve();
  #trimmedAt = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(environment: Environment) {
    this.#environment = environment;
    this.#schedulePoll();
  }

  /** Runs `work` with the mirrors of these paths, which are protected from eviction meanwhile. */
  async using<T>(sources: string[], work: (mirrors: Mirror[]) => Promise<T>, purpose = ""): Promise<T> {
    const mirrors = sources.map((source) => new Mirror(this.#environment, source, purpose));
    for (const { dir } of mirrors) this.#inUse.add(dir);
    try {
      await this.#trimmed;
      return await work(mirrors);
    } finally {
      for (const { dir } of mirrors) this.#inUse.delete(dir);
      await this.trim();
      this.#schedulePoll();
    }
  }

  /** Evicts obsolete mirrors, and as many others as needed to keep enough space free after `bytes` more are written. */
  trim(bytes = 0): Promise<void> {
    this.#trimmed = this.#trimmed
      .then(() => this.#evict(bytes))
      .catch((error: unknown) =>
        this.#environment.logger.warn({ error: messageOf(error) }, "could not remove a volume's mirror"),
      );
    return this.#trimmed;
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  async #evict(bytes: number): Promise<void> {
    const { clock } = this.#environment;
    this.#trimmedAt = clock.now();
    for (const dir of this.#all()) {
      if (this.#inUse.has(dir)) continue;
      const progress = statSync(join(dir, "progress"), { throwIfNoEntry: false });
      const isUseful =
        progress !== undefined &&
        clock.now() - progress.mtimeMs < MAX_UNUSED_MS &&
        existsSync(readFileSync(join(dir, "source"), "utf8"));
      if (isUseful && freeShare(dir, bytes) >= this.#freeToKeep(dir)) continue;
      // first, so that a partly deleted mirror never counts as valid
      await rm(join(dir, "progress"), { force: true });
      await removeTree(dir);
    }
  }

  #freeToKeep(dir: string): number {
    const standby = new Mirror(this.#environment, readFileSync(join(dir, "source"), "utf8"), STANDBY);
    return standby.dir === dir ? FREE_FOR_STANDBY : FREE_TO_KEEP;
  }

  #all(): string[] {
    const all = mirrorsIn(this.#environment.dir);
    return existsSync(all) ? readdirSync(all).map((name) => join(all, name)) : [];
  }

  /** No timer runs on a node without mirrors. */
  #schedulePoll(): void {
    const { clock, dir } = this.#environment;
    this.#timer?.cancel();
    if (this.#isStopped || this.#all().length === 0) return;
    this.#timer = clock.after(POLL_MS.diskSpace, async () => {
      const isDue = Math.abs(clock.now() - this.#trimmedAt) >= POLL_MS.obsolete;
      if (isDue || (existsSync(dir) && freeShare(dir) < FREE_TO_KEEP)) await this.trim();
      this.#schedulePoll();
    });
  }
}
