// The code that mutation testing covers: decisions to delete, overwrite, restore, fence, permit or hide, the
// updater and the scheduler's filters.

/** Code to mutate, and the tests that must catch the mutants. */
export interface MutatedModule {
  /** Files, or some of a file's top-level declarations as `file#name,name`. */
  sources: string[];
  /** Unit tests, in the order in which they run. The first failure ends a run, so put the quickest first. */
  tests: string[];
}

const BACKUPS = "manager/src/features/data/backups";
const DASHBOARD = "dashboard/server";
const FAILOVER = "manager/src/features/data/failover";
const ROLES = "api/src/roles";
const ROLE_TESTS = "api/test/roles";
const STANDBY = "manager/src/features/data/standby";
const UPDATER = "manager/src/orchestration/loops/updater";

const inFolder = (folder: string, ...names: string[]): string[] =>
  names.map((name) => `${folder}/${name}.ts`);
const testsIn = (folder: string, ...names: string[]): string[] =>
  names.map((name) => `${folder}/${name}.test.ts`);

export const MODULES: Record<string, MutatedModule> = {
  "backup-retention": {
    sources: [
      "worker/src/volumes/expired-snapshots.ts",
      "manager/src/features/data/volume-operations/repository.ts#pruneRequest",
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
    sources: ["manager/src/features/deployment/removals/volumes.ts", "shared/src/owners/stack-volumes.ts"],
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
    tests: testsIn(ROLE_TESTS, "stacks", "objects", "created-paths", "names"),
  },
  "deployer-objects": {
    sources: [`${ROLES}/objects.ts`, `${ROLES}/volumes.ts`],
    tests: testsIn(ROLE_TESTS, "objects", "stacks", "ownership", "manager"),
  },
  "deployer-specs": {
    sources: inFolder(ROLES, "service-spec", "allow-list", "grants", "created-paths", "stack-env"),
    tests: testsIn(ROLE_TESTS, "specs", "objects", "stacks", "created-paths", "names", "ownership"),
  },
  "deployer-names": {
    sources: inFolder(ROLES, "names", "http-routes", "previews"),
    tests: testsIn(ROLE_TESTS, "names", "specs", "stacks"),
  },
  "deployer-images": {
    sources: inFolder(ROLES, "images", "claims", "limited-control", "limited-engine", "limited-load"),
    tests: testsIn(ROLE_TESTS, "ownership", "engine", "images"),
  },
  "role-views": {
    sources: inFolder(
      ROLES,
      "redact",
      "task-errors",
      "limited-context",
      "limited-causes",
      "limited-logs",
      "limited-monitor",
      "limited-routes",
      "limited-volumes",
    ),
    tests: testsIn(ROLE_TESTS, "manager", "views", "engine", "ownership"),
  },
  "api-access": {
    sources: [
      "api/src/access/access.ts#checkCall,isAboutItsContainer",
      "api/src/access/authorization.ts",
      "api/src/backend/override.ts#onlyMethods",
    ],
    tests: testsIn(ROLE_TESTS, "calls", "manager"),
  },
  owners: {
    sources: inFolder("shared/src/owners", "owners", "stack-names", "resources"),
    tests: [
      ...testsIn(ROLE_TESTS, "owners", "ownership", "objects", "stacks"),
      "manager/test/loops/owners.test.ts",
    ],
  },
  "dashboard-logins": {
    sources: [
      ...inFolder(DASHBOARD, "shared", "passkeys", "sessions", "challenges", "rate-limit", "client"),
      "shared/src/kinds/dashboard.ts#userOfLogin",
    ],
    tests: testsIn("dashboard/test", "client", "shared"),
  },
  "dashboard-requests": {
    sources: inFolder(DASHBOARD, "local", "http", "routes", "actions", "backups"),
    tests: testsIn("dashboard/test", "actions", "local", "shared"),
  },
  "kept-copies": {
    sources: [
      ...inFolder(
        "manager/src/features/data/kept-copies",
        "rules",
        "controller",
        "discover",
        "feature",
        "steps",
      ),
      "manager/src/state/locations/kept-copies.ts",
    ],
    tests: testsIn("manager/test/kept-copies", "lifecycle", "controller"),
  },
  "standby-disposal": {
    sources: [
      `${STANDBY}/disposal.ts`,
      `${STANDBY}/controller.ts#dispose`,
      `${STANDBY}/groups.ts#currentCopy`,
      "manager/src/state/locations/standby-copies.ts",
    ],
    tests: ["manager/test/standby/disposal.test.ts"],
  },
  lineage: {
    sources: [
      "shared/src/data/lineage.ts",
      ...inFolder(`${BACKUPS}/lineage`, "check", "evidence", "rewinds", "controller"),
      `${BACKUPS}/continuous/chain-lineage.ts`,
    ],
    tests: ["shared/test/lineage.test.ts", "manager/test/backups/lineage.test.ts"],
  },
  "node-copies": {
    sources: [
      ...inFolder("worker/src/volumes", "lineage", "kept-copies"),
      "worker/src/volumes/standby/store.ts#folderOf,recordsIn,listCopies,measure,completeGeneration,removeAllBut,prune",
      "worker/src/volumes/standby/shrink.ts#findShrink",
    ],
    tests: testsIn("worker/test", "standby-shrink", "copies"),
  },
  "restore-planner": {
    sources: inFolder(`${BACKUPS}/plan`, "planner", "newer-data", "histories", "standby", "catalog"),
    tests: testsIn("manager/test/backups", "restore-source", "catalog", "planner"),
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
      "manager/test/loops/update-pace.test.ts",
      "manager/test/loops/successors.test.ts",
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
