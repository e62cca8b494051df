export type { Served } from "./all-features.ts";
export { announce, serveAnnouncements } from "./announcements.ts";
export { backupStatus, describeVolumes } from "./backups/describe.ts";
export { isValidAt } from "./ca/expired.ts";
export {
  type JoinOptions,
  type JoinResult,
  joinCluster,
  recertify,
  renewalDelay,
  renewIdentity,
} from "./ca/join.ts";
export { parseUnlockKey } from "./ca/unlock-key.ts";
export type { PlannedMigration } from "./docker/admin.ts";
export type { Draft as MigrationDraft } from "./docker/plan/draft.ts";
export type { ClusterEvent } from "./events.ts";
export { nodeAddress } from "./grpc/addresses.ts";
export { Manager, type ManagerStatus, startManager } from "./manager.ts";
export { listRoutes } from "./sites/list.ts";
export type { ManagerDependencies } from "./startup/dependencies.ts";
export { type NewCluster, type NewClusterOptions, newCluster } from "./startup/new-cluster.ts";
export type { ManagerOptions } from "./startup/options.ts";
export { checkState, type RestoredCluster, restoreCluster } from "./startup/restored-cluster.ts";
export type { Monitor } from "./status/monitor.ts";
export { summariesOf } from "./status/summaries.ts";
export { type ChangeSet, changesOf, isReady, type StoreView } from "./store/mod.ts";
export { usersAddress } from "./users/admin.ts";
export { apiCertificate } from "./users/certificates.ts";
export { withoutUser, withUser } from "./users/directory.ts";
