import { mkdtempSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "@creel/shared";
import type { Repository, RepositorySnapshot } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { StepContext } from "./environment.ts";
import { isMountPoint } from "./mount-points.ts";
import { confirmationTags, list, type StoreOptions, store } from "./repository.ts";
import { forget } from "./retention.ts";

/**
 * restic snapshots that form one backup. They are committed by a final confirmation snapshot. Without it they are never listed
 * or restored, even if they could not be removed.
 */
export class ConsistencyGroupWriter {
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
    const onRepositoryOpened = () => {
      this.#mayHaveSnapshots = true;
    };
    if (options.urgent) onRepositoryOpened();
    const snapshot = await store(context, this.#repository, { ...options, as, onRepositoryOpened });
    // only a volume's last snapshot is confirmed
    this.#stored = [...this.#stored.filter(({ volume }) => volume !== as.volume), snapshot];
  }

  /** Uploads files that are still changing. The draft is not a backup; it only shortens the next pass. */
  async storeDraft(as: RepositorySnapshot, path: string): Promise<void> {
    await store(this.#context, this.#repository, { as, path, draft: true, isMountPoint: isMountPoint(path) });
  }

  /** Commits the group by writing its confirmation snapshot. */
  async confirm(): Promise<RepositorySnapshot[]> {
    const path = mkdtempSync(join(this.#context.tempDir, "confirmation-"));
    writeFileSync(join(path, "snapshots"), this.#stored.map(({ id }) => `${id}\n`).join(""));
    const as = { ...this.#stored[0]!, series: "@confirmations" };
    await store(this.#context, this.#repository, {
      ...{ as, path, isSnapshotRoot: true },
      tags: confirmationTags(this.#stored),
    });
    return this.#stored;
  }

  /** Tries to remove the snapshots, even if the step was cancelled, since plain restic would treat them as the latest backup. */
  async rollBack(): Promise<void> {
    if (!this.#mayHaveSnapshots) return;
    const uncancellable = { ...this.#context, signal: new AbortController().signal };
    try {
      await forget(
        uncancellable,
        this.#repository,
        await list(uncancellable, this.#repository, [`moment=${this.#id}`]),
      );
    } catch (error) {
      uncancellable.logger.warn(
        { error: messageOf(error) },
        "the snapshots of a failed backup stay until the next prune",
      );
    }
  }
}
