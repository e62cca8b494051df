import type * as Api from "@creel/shared/api/swarm";
import { storedLevel, versionOfLevel } from "@creel/shared/features";
import type { Cluster, ClusterSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { fromMillis } from "../http/time.ts";
import { restOfMillis, toMillis, toNanos } from "./nanoseconds.ts";
import { clusterTls } from "./tls-info.ts";

const DEFAULT_TASK_HISTORY = 5;
const DEFAULT_SNAPSHOT_INTERVAL = 10_000;
const DEFAULT_HEARTBEAT_MS = 5_000;
const DEFAULT_CERT_EXPIRY_MS = 90 * 24 * 3_600_000;
/** Docker's defaults. */
const RAFT = { LogEntriesForSlowFollowers: 500, ElectionTick: 10, HeartbeatTick: 1 };

function toRaftTuning(spec: ClusterSpec | undefined): typeof RAFT {
  return {
    LogEntriesForSlowFollowers: spec?.logEntriesForSlowFollowers ?? RAFT.LogEntriesForSlowFollowers,
    ElectionTick: spec?.electionTick ?? RAFT.ElectionTick,
    HeartbeatTick: spec?.heartbeatTick ?? RAFT.HeartbeatTick,
  };
}

/** Returns warnings for the cluster settings that have no effect. */
export function swarmWarnings(spec: ClusterSpec | undefined): string[] {
  return Object.entries(toRaftTuning(spec)).flatMap(([name, value]) => {
    const used = RAFT[name as keyof typeof RAFT];
    return value === used
      ? []
      : `WARNING: Raft.${name}=${value} has no effect: the managers always use ${used}`;
  });
}

/** The cluster as Docker's `Swarm` without its join tokens. */
export function toCluster(cluster: Cluster): Api.Cluster {
  return {
    ID: cluster.id,
    Version: { Index: cluster.meta?.version ?? 0 },
    CreatedAt: fromMillis(cluster.meta?.createdAt ?? 0),
    UpdatedAt: fromMillis(cluster.meta?.updatedAt ?? 0),
    Spec: toSwarmSpec(cluster.spec),
    TLSInfo: clusterTls(cluster),
    RootRotationInProgress: cluster.rootCa?.rotation !== undefined,
    DefaultAddrPool: cluster.defaultAddrPool.length > 0 ? cluster.defaultAddrPool : ["10.0.0.0/8"],
    SubnetSize: cluster.subnetSize || 24,
    DataPathPort: cluster.dataPathPort || 4789,
    ClusterVersion: versionOfLevel(storedLevel(cluster)),
  };
}

/** The response to GET /swarm. Adds the expiry of join tokens to Docker's fields. */
export function toSwarm(cluster: Cluster): Api.Swarm {
  const {
    workerToken = "",
    managerToken = "",
    workerTokenExpires,
    managerTokenExpires,
  } = cluster.rootCa ?? {};
  return {
    ...toCluster(cluster),
    JoinTokens: {
      Worker: workerToken,
      Manager: managerToken,
      WorkerExpiresAt: workerTokenExpires ? fromMillis(workerTokenExpires) : undefined,
      ManagerExpiresAt: managerTokenExpires ? fromMillis(managerTokenExpires) : undefined,
    },
  };
}

function toSwarmSpec(spec: ClusterSpec | undefined): Api.Cluster["Spec"] {
  return {
    Name: spec?.name || "default",
    Labels: spec?.labels ?? {},
    Orchestration: {
      TaskHistoryRetentionLimit: spec?.taskHistoryLimit ?? DEFAULT_TASK_HISTORY,
      ...(spec?.spreadAfter !== undefined && { SpreadAfter: toNanos(spec.spreadAfter) }),
    },
    Raft: {
      SnapshotInterval: spec?.snapshotInterval || DEFAULT_SNAPSHOT_INTERVAL,
      KeepOldSnapshots: spec?.oldSnapshots ?? 0,
      ...toRaftTuning(spec),
    },
    Dispatcher: {
      HeartbeatPeriod: toNanos(spec?.heartbeatPeriod || DEFAULT_HEARTBEAT_MS, spec?.heartbeatPeriodNanos),
    },
    CAConfig: {
      NodeCertExpiry: toNanos(spec?.nodeCertExpiry || DEFAULT_CERT_EXPIRY_MS, spec?.nodeCertExpiryNanos),
      ForceRotate: spec?.forceRotate || undefined,
    },
    TaskDefaults: spec?.logDriver
      ? { LogDriver: { Name: spec.logDriver.name, Options: spec.logDriver.options } }
      : {},
    EncryptionConfig: { AutoLockManagers: spec?.autolock ?? false },
    ...(spec?.encryptTraffic !== undefined && { NetworkConfig: { EncryptTraffic: spec.encryptTraffic } }),
    ServiceConfig: spec?.allowHostAccess ? { AllowHostAccess: true } : undefined,
  };
}

/** Converts Docker's swarm spec; fields that the body omits keep their value in `before`. */
export function fromSwarmSpec(body: Api.SwarmSpec, before?: ClusterSpec): ClusterSpec {
  const heartbeat = body.Dispatcher?.HeartbeatPeriod;
  const expiry = body.CAConfig?.NodeCertExpiry;
  const spreadAfter = body.Orchestration?.SpreadAfter;
  const driver = body.TaskDefaults?.LogDriver;
  return {
    name: body.Name || before?.name || "default",
    labels: body.Labels ?? before?.labels ?? {},
    taskHistoryLimit:
      body.Orchestration?.TaskHistoryRetentionLimit ?? before?.taskHistoryLimit ?? DEFAULT_TASK_HISTORY,
    spreadAfter: typeof spreadAfter === "number" ? toMillis(spreadAfter) : before?.spreadAfter,
    snapshotInterval: body.Raft?.SnapshotInterval || before?.snapshotInterval || DEFAULT_SNAPSHOT_INTERVAL,
    heartbeatPeriod: heartbeat ? toMillis(heartbeat) : before?.heartbeatPeriod || DEFAULT_HEARTBEAT_MS,
    heartbeatPeriodNanos: heartbeat ? restOfMillis(heartbeat) : before?.heartbeatPeriodNanos,
    nodeCertExpiry: expiry ? toMillis(expiry) : before?.nodeCertExpiry || DEFAULT_CERT_EXPIRY_MS,
    nodeCertExpiryNanos: expiry ? restOfMillis(expiry) : before?.nodeCertExpiryNanos,
    autolock: body.EncryptionConfig?.AutoLockManagers ?? before?.autolock ?? false,
    logDriver: driver?.Name ? { name: driver.Name, options: driver.Options ?? {} } : before?.logDriver,
    oldSnapshots: body.Raft?.KeepOldSnapshots ?? before?.oldSnapshots ?? 0,
    allowHostAccess: body.ServiceConfig?.AllowHostAccess ?? before?.allowHostAccess ?? false,
    encryptTraffic: body.NetworkConfig?.EncryptTraffic ?? before?.encryptTraffic,
    forceRotate: body.CAConfig?.ForceRotate ?? before?.forceRotate ?? 0,
    logEntriesForSlowFollowers: body.Raft?.LogEntriesForSlowFollowers || before?.logEntriesForSlowFollowers,
    electionTick: body.Raft?.ElectionTick || before?.electionTick,
    heartbeatTick: body.Raft?.HeartbeatTick || before?.heartbeatTick,
  };
}
