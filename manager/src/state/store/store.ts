import { CreelError, type Millis } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import type { Action, Entry } from "@creel/shared/gen/cluster/v1/actions.ts";
import * as attachments from "./apply-attachments.ts";
import { writeObjects } from "./apply-kinds.ts";
import * as objects from "./apply-objects.ts";
import { rewindTime } from "./apply-rewind.ts";
import * as data from "./apply-secrets.ts";
import * as tasks from "./apply-tasks.ts";
import { putVolume } from "./apply-volumes.ts";
import { type ChangeSet, fullChange } from "./changes.ts";
import { readSnapshot } from "./snapshot.ts";
import { Tables } from "./tables.ts";
import { type Outcome, Transaction } from "./transaction.ts";
import type { StoreView } from "./view.ts";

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
      tx.record(applyAction(tx, kind!));
    });
    this.index = index;
    this.time = tx.time;
    this.current = undefined;
    return tx.changeSet();
  }

  /** An immutable view of the current state; O(1). */
  view(): StoreView {
    this.current ??= this.tables.view(this.index, this.time);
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

function applyAction(tx: Transaction, kind: NonNullable<Action["kind"]>): Outcome {
  switch (kind.$case) {
    case "putCluster":
      return objects.putCluster(tx, kind.value);
    case "setRebalance":
      return objects.setRebalance(tx, kind.value);
    case "putNode":
      return objects.putNode(tx, kind.value);
    case "removeNode":
      return objects.removeNode(tx, kind.value);
    case "setNodeStatus":
      return objects.setNodeStatus(tx, kind.value);
    case "allocateNode":
      return objects.allocateNode(tx, kind.value);
    case "setAttachments":
      return attachments.setAttachments(tx, kind.value);
    case "allocateAttachments":
      return attachments.allocateAttachments(tx, kind.value);
    case "putService":
      return objects.putService(tx, kind.value);
    case "removeService":
      return objects.removeService(tx, kind.value);
    case "setUpdateStatus":
      return objects.setUpdateStatus(tx, kind.value);
    case "scaleService":
      return objects.scaleService(tx, kind.value);
    case "setJobStatus":
      return objects.setJobStatus(tx, kind.value);
    case "allocateService":
      return objects.allocateService(tx, kind.value);
    case "putNetwork":
      return objects.putNetwork(tx, kind.value);
    case "removeNetwork":
      return objects.removeNetwork(tx, kind.value);
    case "allocateNetwork":
      return objects.allocateNetwork(tx, kind.value);
    case "putSecret":
      return data.putSecret(tx, kind.value);
    case "removeSecret":
      return data.removeSecret(tx, kind.value);
    case "putConfig":
      return data.putConfig(tx, kind.value);
    case "removeConfig":
      return data.removeConfig(tx, kind.value);
    case "setRevision":
      return data.setRevision(tx, kind.value);
    case "putVolume":
      return putVolume(tx, kind.value);
    case "writeObjects":
      return writeObjects(tx, kind.value);
    case "rewindTime":
      return rewindTime(tx, kind.value);
    case "createTasks":
      return tasks.createTasks(tx, kind.value);
    case "allocateTasks":
      tasks.allocateTasks(tx, kind.value);
      return undefined;
    case "assignTasks":
      tasks.assignTasks(tx, kind.value);
      return undefined;
    case "adoptTasks":
      return tasks.adoptTasks(tx, kind.value);
    case "setDesiredState":
      tasks.setDesiredState(tx, kind.value);
      return undefined;
    case "resumeTasks":
      return tasks.resumeTasks(tx, kind.value);
    case "statusBatch":
      tasks.statusBatch(tx, kind.value);
      return undefined;
    case "removeTasks":
      tasks.removeTasks(tx, kind.value);
      return undefined;
  }
}
