// The code that mutation testing covers: decisions to delete, overwrite, fence or permit, the updater and the
// scheduler's filters.

/** Code to mutate, and the tests that must catch the mutants. */
export interface MutatedModule {
  /** Files, or some of a file's top-level declarations as `file#name,name`. */
  sources: string[];
  /** Unit tests, in the order in which they run. The first failure ends a run, so put the quickest first. */
  tests: string[];
}

const FAILOVER = "manager/src/features/failover";
const ROLES = "api/src/roles";
const UPDATER = "manager/src/orchestration/loops/updater";

export const MODULES: Record<string, MutatedModule> = {
  "backup-retention": {
    sources: [
      "worker/src/volumes/expired-snapshots.ts",
      "manager/src/features/volume-operations/repository.ts#pruneRequest",
    ],
    tests: ["worker/test/retention.test.ts", "manager/test/backups/prune.test.ts"],
  },
  "wal-retention": {
    sources: [
      "worker/src/volumes/wal-ranges.ts#retainRecoveryWindows",
      "shared/src/data/recovery-windows.ts",
    ],
    tests: ["worker/test/retention.test.ts"],
  },
  "volume-removal": {
    sources: ["manager/src/features/removals/volumes.ts", "shared/src/owners/stack-volumes.ts"],
    tests: ["manager/test/procedures/volume-removal.test.ts", "manager/test/procedures/removals.test.ts"],
  },
  "failover-leases": {
    sources: [
      `${FAILOVER}/grants.ts`,
      `${FAILOVER}/revocation.ts`,
      `${FAILOVER}/records.ts#leaseWrites,isStillNeeded`,
    ],
    tests: ["manager/test/failover/leases.test.ts"],
  },
  "failover-restore": {
    sources: [`${FAILOVER}/next-step.ts`, `${FAILOVER}/restore.ts#promotionOf,excessLoss,hasUsableWal`],
    tests: ["manager/test/failover/restore.test.ts"],
  },
  "deployer-stacks": {
    sources: [`${ROLES}/changes.ts`, `${ROLES}/scope.ts`, `${ROLES}/deployments.ts`],
    tests: ["api/test/roles/stacks.test.ts", "api/test/roles/objects.test.ts"],
  },
  "deployer-objects": {
    sources: [`${ROLES}/objects.ts`, `${ROLES}/volumes.ts`, `${ROLES}/service-spec.ts#inMount`],
    tests: ["api/test/roles/objects.test.ts", "api/test/roles/stacks.test.ts"],
  },
  "scheduler-filters": {
    sources: ["manager/src/orchestration/scheduler/filters.ts"],
    tests: [
      "manager/test/scheduler/filters.test.ts",
      "manager/test/scheduler/directories.test.ts",
      "manager/test/control/features.test.ts",
      "manager/test/scheduler/scheduler.test.ts",
    ],
  },
  updater: {
    sources: [
      `${UPDATER}/updater.ts#advance,updateSlots,pauseOrRollBack`,
      `${UPDATER}/failures.ts#failureOfSlots,missedDeadline`,
      `${UPDATER}/slot-state.ts#mayStopOld`,
    ],
    tests: [
      "manager/test/loops/update-rules.test.ts",
      "manager/test/members/turns.test.ts",
      "manager/test/loops/updater.test.ts",
    ],
  },
};

/** A mutant that the tests must catch before any score counts. They reach it through `@creel/shared`, from another workspace. */
export const KNOWN_MUTANT: MutatedModule & { replacement: string } = {
  sources: ["shared/src/data/recovery-windows.ts#baseFor"],
  tests: ["worker/test/retention.test.ts"],
  replacement: "each.time > time",
};
