export {
  type Call,
  type Caller,
  type Guard,
  type Identify,
  LOCAL_ADMIN,
  type Origin,
  type RestRoute,
} from "./access/access.ts";
export { auditGuard } from "./access/audit.ts";
export { authorizationGuard } from "./access/authorization.ts";
export type {
  AuditBackend,
  AuditTopic,
  BuildNode,
  ClusterBackend,
  ClusterView,
  DistributeImageRequest,
  EngineBackend,
  LocalNode,
  ManagerBackend,
  MembershipBackend,
  MetricsBackend,
  NodeImage,
  NodeImages,
  PlannedCluster,
  RequestedAddresses,
} from "./backend/backend.ts";
export { ClusterObjectEvent, type DockerEvent, EventHub } from "./backend/events.ts";
export type { ApiContext, NodeFacts } from "./context.ts";
export { clientSocket } from "./http/client-socket.ts";
export { MIN_VERSION } from "./http/version.ts";
export { toEvent } from "./map/event.ts";
export { toStats } from "./map/stats.ts";
export { ClusterPluginSync } from "./plugins/cluster-sync.ts";
export { ManagedPlugins } from "./plugins/managed.ts";
export { limitedContext } from "./roles/limited-context.ts";
export { type Api, createApi } from "./server.ts";
export { type LogEntry, LogEntryReader, nanosOf } from "./service-logs/entries.ts";
