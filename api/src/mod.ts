export { type Call, type Caller, type Guard, type Identify, LOCAL_ADMIN, type Route } from "./access.ts";
export type {
  ClusterBackend,
  ClusterEvent,
  ClusterView,
  DistributeImageRequest,
  EngineBackend,
  ImageDistributionProgress,
  InitRequest,
  JoinRequest,
  LocalNodeState,
  ManagerStatus,
  MetricsBackend,
  NodeImage,
  NodeImages,
  PlannedCluster,
  RestoreRequest,
} from "./backend.ts";
export type { ApiContext, NodeFacts } from "./context.ts";
export { ClusterObjectEvent, type DockerEvent, EventHub } from "./events.ts";
export { MIN_VERSION } from "./http/version.ts";
export { toEvent } from "./map/event.ts";
export { toStats } from "./map/stats.ts";
export { type Api, createApi } from "./server.ts";
export { type LogEntry, LogEntryReader, nanosOf } from "./service-logs/entries.ts";
