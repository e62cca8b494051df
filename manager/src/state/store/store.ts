import { CreelError, type Millis } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import type { Action, Entry } from "@creel/shared/gen/cluster/v1/actions.ts";
import * as attachments from "./apply-attachments.ts";
import { writeObjects } from "./apply-kinds.ts";
import * as objects from "./apply-objects.ts";
import { rewindTime } from "./apply-rewind.ts";
import * as secrets from "./apply-secrets.ts";
import * as tasks from "./apply-tasks.ts";
import { type ChangeSet, fullChange } from "./changes.ts";
import { recordReleasedAddresses } from "./released-addresses.ts";
import { readSnapshot } from "./snapshot.ts";
import { Tables } from "./tables.ts";
import { type Outcome, Transaction } from "./transaction.ts";
import { StoreView } from "./view.ts";

type ActionKind = NonNullable<Action["kind"]>;
type ActionHandlers = { [K in ActionKind as K["$case"]]: (tx: Transaction, value: K["value"]) => Outcome };

/** Each action is applied by the function of the same name. */
const HANDLERS: ActionHandlers = {
  ...attachments,
  ...objects,
  ...secrets,
  ...tasks,
  writeObjects,
  rewindTime,
};

/**
 * The cluster's state. `apply` is its only writer; it is deterministic, so that the same log results in the same state
 * on every manager.
 */
export class Store {
  private tables = new Tables();
  private index = 0;
  private time: Millis = 0;
  private current: StoreView | undefined;

  /**
   * Applies the actions in order. Refused actions are skipped and listed in `refusals`. Throws, before it changes anything, only
   * for an entry of a newer release: other managers would get another state from it.
   */
  apply(entry: Entry, index: number): ChangeSet {
    if ((entry.featureLevel ?? 0) > FEATURE_LEVEL || entry.actions.some(({ kind }) => !kind))
      throw new CreelError("entry_too_new", { index });
    const time =
      entry.actions[0]?.kind?.$case === "rewindTime" ? entry.time : Math.max(entry.time, this.time);
    const tx = new Transaction(this.tables, this.index, index, time);
    entry.actions.forEach(({ kind }, position) => {
      tx.action = position;
      const { $case, value } = kind!;
      tx.record(HANDLERS[$case](tx, value as never));
    });
    recordReleasedAddresses(tx);
    this.index = index;
    this.time = tx.time;
    this.current = undefined;
    return tx.changes;
  }

  /** An immutable view of the current state; O(1). */
  view(): StoreView {
    this.current ??= new StoreView(this.tables, this.index, this.time);
    return this.current;
  }

  /** An independent copy of the store, for dry runs. */
  fork(): Store {
    const copy = new Store();
    copy.tables = this.tables.fork();
    copy.index = this.index;
    copy.time = this.time;
    return copy;
  }

  /** Replaces the state by that of a snapshot. Views taken before do not change. */
  restore(snapshot: Uint8Array): ChangeSet {
    const { tables, index, time } = readSnapshot(snapshot);
    this.tables = tables;
    this.index = index;
    this.time = time;
    this.current = undefined;
    return fullChange(index, time);
  }
}
