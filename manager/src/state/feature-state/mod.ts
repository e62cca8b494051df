export { isPreview } from "./preview-state.ts";
export {
  awaitedByJob,
  backendsInSleep,
  expectedReplicas,
  failedWake,
  hasSleepers,
  isAsleep,
  isAwake,
  isWokenByJob,
  sleepChanges,
  sleepOf,
  sleepsEndedBy,
  sleepsSoundly,
  wantedReplicas,
} from "./sleep-state.ts";
export {
  addressedTasks,
  hasUntriedVersion,
  type ReadyTasks,
  readyTasks,
  replannedServices,
  rolloutOf,
  servingTasks,
  updatePlanOf,
} from "./update-plan.ts";
