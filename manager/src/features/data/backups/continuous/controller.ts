import { BACKUP_CONFIGS, LOG_STREAMS, OPERATIONS } from "@creel/shared/kinds/backups";
import { policyOf } from "@creel/shared/policy";
import type { Controller, ControllerContext } from "../../../../orchestration/controllers/controller.ts";
import { type ChangeSet, changesOf } from "../../../../state/store/mod.ts";
import { backedUpInstances } from "../../../volume-inventory/instances.ts";
import { StreamKeeper } from "./keeper.ts";
import { WalStreamClient } from "./nodes.ts";
import { desiredStreamFor } from "./streams.ts";

/** Runs a {@link StreamKeeper} for each WAL stream that is configured or still has a record. */
export class StreamController implements Controller {
  readonly #keepers = new Map<string, StreamKeeper>();
  /** Ids of the services with continuous backup enabled. */
  #labelled = new Set<string>();

  concerns(changes: ChangeSet): boolean {
    for (const [id, { after }] of changes.services)
      if (this.#labelled.has(id) || (after && policyOf(after.spec).backup.continuous)) return true;
    if (this.#labelled.size + this.#keepers.size === 0) return false;
    const objects = changesOf(OPERATIONS, changes).length + changesOf(BACKUP_CONFIGS, changes).length;
    const hasDatabaseTaskChanged = [...changes.tasks.values()].some(({ after }) =>
      this.#labelled.has(after?.serviceId ?? ""),
    );
    return hasDatabaseTaskChanged || changes.volumes.size + changes.nodes.size + objects > 0;
  }

  async run(context: ControllerContext): Promise<undefined> {
    const view = context.view();
    this.#labelled = new Set(
      view
        .services()
        .filter(({ spec }) => policyOf(spec).backup.continuous)
        .map(({ id }) => id),
    );
    const wanted =
      this.#labelled.size > 0 ? backedUpInstances(view).filter((each) => desiredStreamFor(view, each)) : [];
    for (const keeper of this.#keepers.values()) keeper.wake();
    const recorded = view.list(LOG_STREAMS);
    for (const series of [...wanted.map((each) => each.series), ...recorded.map(({ id }) => id)]) {
      if (this.#keepers.has(series)) continue;
      const keeper = new StreamKeeper(context, new WalStreamClient(context.peers, context.signal), series);
      this.#keepers.set(series, keeper);
      void keeper.run().finally(() => {
        this.#keepers.delete(series);
        context.wake();
      });
    }
    return undefined;
  }
}
