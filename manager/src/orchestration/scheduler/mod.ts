export { namedService } from "./affinity.ts";
export { type Constraint, type ConstraintError, parseConstraint } from "./constraints.ts";
export {
  amountText,
  type Explanation,
  type Rejection,
} from "./explanation.ts";
export { fitsSpec } from "./filters.ts";
export { gapsOf } from "./held-room.ts";
export { planMoves, planSpreading } from "./moves.ts";
export { FAILURE_LIMIT, FAILURE_WINDOW, failureWeight } from "./node-info.ts";
export { slotsOnOldestCopies, volumesPerNode } from "./own-volumes.ts";
export { explainTask, hasDataElsewhere, sortByPlacement, suitsData, whyNotOn } from "./placement.ts";
export { scheduler } from "./scheduler.ts";
export { strandedSleepers } from "./stranded.ts";
export { unenforcedInSpec, unenforcedInTasks } from "./unenforced.ts";
export { unfitOf } from "./unfit.ts";
