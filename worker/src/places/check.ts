import { stat } from "node:fs/promises";
import { type Clock, Semaphore, unless } from "@creel/shared";
import type { FullDisk } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type Condition,
  checkDiskUsage,
  checkWritable,
  compareDisks,
  type Disk,
  diskOf,
  isDiskError,
  isMounted,
} from "./disk.ts";

export interface CheckResult {
  condition: Condition;
  full?: FullDisk | undefined;
}

/**
 * Checks the data paths on one recorded disk. Checks are serialized, so a hung disk blocks only one of Node's four I/O threads.
 */
export class DiskCheck {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #semaphore = new Semaphore(1);
  /** The inode that each path had when it was last found on this disk. */
  readonly #verified = new Map<string, string>();
  #full: FullDisk | undefined;

  constructor(disk: Disk, clock: Clock) {
    this.#disk = disk;
    this.#clock = clock;
  }

  /**
   * The periodic check, which is cheap while the paths are unchanged. It never accesses a network file system, which may hang.
   */
  poll(paths: string[]): Promise<CheckResult[]> {
    return this.#semaphore.run(async () => {
      if (this.#disk.isShared)
        return paths.map(() => ({ condition: isMounted(this.#disk) ? "ok" : "missing" }));
      const results: CheckResult[] = [];
      let health: CheckResult | undefined;
      for (const path of paths) {
        const condition = await this.#identify(path);
        if (condition === "ok") health ??= await this.#health(path);
        results.push((condition === "ok" && health) || { condition });
      }
      return results;
    });
  }

  /** The full check of a path, run before it is used. */
  verify(path: string): Promise<CheckResult> {
    return this.#semaphore.run(async () => {
      // Two new file systems can have the same device number and root inode.
      if (this.#disk.uuid) this.#verified.delete(path);
      const condition = await this.#identify(path);
      return condition === "ok" ? await this.#health(path) : { condition };
    });
  }

  async #identify(path: string): Promise<Condition> {
    try {
      const stats = await stat(path).catch(unless("ENOENT", "ENOTDIR", "EACCES"));
      const inode = `${stats?.dev} ${stats?.ino} ${stats?.birthtimeMs}`;
      if (stats && this.#verified.get(path) === inode) return "ok";
      const condition = compareDisks(this.#disk, await diskOf(path));
      if (condition === "ok") this.#verified.set(path, inode);
      return condition;
    } catch (error) {
      if (isDiskError(error)) return "failed";
      throw error;
    }
  }

  async #health(path: string): Promise<CheckResult> {
    const condition = await checkWritable(path);
    if (condition !== "ok" || this.#disk.isShared) return { condition };
    this.#full = await checkDiskUsage(path, this.#full, this.#clock.now());
    return { condition, full: this.#full };
  }
}
