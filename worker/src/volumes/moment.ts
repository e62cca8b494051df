import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "@creel/shared";
import type { Repository, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { StepContext } from "./environment.ts";
import { isMountPoint } from "./mount-points.ts";
import { confirmationTags, list, type StoreOptions, store } from "./repository.ts";
import { forget } from "./retention.ts";

/**
 * Snapshots that are made together. They become backups with one further snapshot, which confirms them: without it they are never
 * listed or restored, whether or not they could be removed.
 */
export class Moment {
  readonly #context: StepContext;
  readonly #repository: Repository;
  readonly #id: string;
  #stored: RepositorySnapshot[] = [];
  #mayHaveSnapshots = false;

  constructor(context: StepContext, repository: Repository) {
    this.#context = context;
    this.#repository = repository;
    this.#id = Buffer.from(context.random.bytes(8)).toString("hex");
  }

  async store(context: StepContext, options: StoreOptions): Promise<void> {
    const as = { ...options.as, moment: this.#id };
    const onWork = () => {
      this.#mayHaveSnapshots = true;
    };
    if (options.urgent) onWork();
    const snapshot = await store(context, this.#repository, { ...options, as, onWork });
    // only the last one of a volume is confirmed
    this.#stored = [...this.#stored.filter(({ volume }) => volume !== as.volume), snapshot];
  }

  /** Stores files that are changing, which only makes the next pass short. */
  async storeDraft(as: RepositorySnapshot, path: string): Promise<void> {
    await store(this.#context, this.#repository, { as, path, draft: true, isMountPoint: isMountPoint(path) });
  }

  /** Makes the snapshots backups. */
  async confirm(): Promise<RepositorySnapshot[]> {
    const path = mkdtempSync(join(this.#context.tempDir, "confirmation-"));
    writeFileSync(join(path, "snapshots"), this.#stored.map(({ id }) => `${id}\n`).join(""));
    const as = { ...this.#stored[0]!, series: "@confirmations" };
    await store(this.#context, this.#repository, {
      ...{ as, path, content: true },
      tags: confirmationTags(this.#stored),
    });
    return this.#stored;
  }

  /** Tries to remove the snapshots, also if the step was ended, since plain restic would take them for the latest. */
  async withdraw(): Promise<void> {
    if (!this.#mayHaveSnapshots) return;
    const own = { ...this.#context, signal: new AbortController().signal };
    try {
      await forget(own, this.#repository, await list(own, this.#repository, [`moment=${this.#id}`]));
    } catch (error) {
      own.logger.warn(
        { error: messageOf(error) },
        "the snapshots of a failed backup stay until the next prune",
      );
    }
  }
}
