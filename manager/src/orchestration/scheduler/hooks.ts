import type { StoreView, TaskRecord } from "../../state/store/mod.ts";

/** What features tell the scheduler. Facts that other loops need too, such as where data is, are queries in state/. */
export interface PlacementHooks {
  /** The node that has files for a task without an earlier container. The task goes there if that node suits it. */
  preferredNode?(view: StoreView, task: TaskRecord): string | undefined;
}
