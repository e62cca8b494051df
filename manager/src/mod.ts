export type { FeatureApis } from "./all-features.ts";
export { announce, serveAnnouncements } from "./cluster/announcements.ts";
export { isValidAt } from "./cluster/ca/expired.ts";
export {
  type JoinOptions,
  type JoinResult,
  joinCluster,
  recertify,
  renewalDelay,
  renewIdentity,
} from "./cluster/ca/join.ts";
export { parseUnlockKey } from "./cluster/ca/unlock-key.ts";
export { nodeAddress } from "./cluster/grpc/addresses.ts";
export type { ClusterEvent } from "./diagnostics/events.ts";
export type { Monitor } from "./diagnostics/status/monitor.ts";
export { summariesOf } from "./diagnostics/status/summaries.ts";
export { usersAddress } from "./features/base/users/admin.ts";
export { apiCertificate } from "./features/base/users/certificates.ts";
export { withoutUser, withUser } from "./features/base/users/directory.ts";
export { backupStatus, describeVolumes } from "./features/data/backups/describe.ts";
export type { PlannedMigration } from "./features/deployment/docker/admin.ts";
export type { MigrationDraft } from "./features/deployment/docker/plan/draft.ts";
export { listRoutes } from "./features/network/sites/list.ts";
export { Manager, type ManagerStatus, startManager } from "./manager.ts";
export type { ManagerDependencies } from "./startup/dependencies.ts";
export { type NewCluster, type NewClusterOptions, newCluster } from "./startup/new-cluster.ts";
export type { ManagerOptions } from "./startup/options.ts";
export { checkState, type RestoredCluster, restoreCluster } from "./startup/restored-cluster.ts";
export { ADDRESS_RELEASES, type ChangeSet, changesOf, isReady, type StoreView } from "./state/store/mod.ts";
