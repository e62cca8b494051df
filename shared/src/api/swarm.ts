import type { Shown, Stored, VersionQuery } from "./common.ts";
import { maybe, Nanos, type Static, StringMap, Type } from "./schema.ts";

const Count = maybe(Type.Integer({ minimum: 0 }));

const CaSchema = Type.Object({
  NodeCertExpiry: Nanos,
  ExternalCAs: Type.Unsupported("the managers issue the certificates; leave out --external-ca"),
  ForceRotate: Count,
  SigningCACert: maybe(Type.String()),
  SigningCAKey: maybe(Type.String()),
});

export const SwarmSpecSchema = Type.Object({
  Name: maybe(Type.String()),
  Labels: maybe(StringMap),
  Orchestration: maybe(
    Type.Object({
      TaskHistoryRetentionLimit: maybe(Type.Integer()),
      // Creel extension
      SpreadAfter: Nanos,
    }),
  ),
  Raft: maybe(
    Type.Object({
      SnapshotInterval: Count,
      KeepOldSnapshots: Count,
      LogEntriesForSlowFollowers: Count,
      ElectionTick: Count,
      HeartbeatTick: Count,
    }),
  ),
  Dispatcher: maybe(Type.Object({ HeartbeatPeriod: Nanos })),
  CAConfig: maybe(CaSchema),
  TaskDefaults: maybe(
    Type.Object({
      LogDriver: maybe(Type.Object({ Name: maybe(Type.String()), Options: maybe(StringMap) })),
    }),
  ),
  EncryptionConfig: maybe(Type.Object({ AutoLockManagers: maybe(Type.Boolean()) })),
  // Creel extension
  ServiceConfig: maybe(Type.Object({ AllowHostAccess: maybe(Type.Boolean()) })),
  // Creel extension. The pool is only accepted in updates; responses show it outside the spec
  NetworkConfig: maybe(
    Type.Object({
      EncryptTraffic: maybe(Type.Boolean()),
      DefaultAddrPool: maybe(Type.Array(Type.String())),
      SubnetSize: Count,
    }),
  ),
});
/** `Spec` of a swarm. */
export type SwarmSpec = Static<typeof SwarmSpecSchema>;

const Availability = maybe(Type.String());

export const SwarmInitSchema = Type.Object({
  ListenAddr: maybe(Type.String()),
  AdvertiseAddr: maybe(Type.String()),
  DataPathAddr: maybe(Type.String()),
  DataPathPort: Count,
  DefaultAddrPool: maybe(Type.Array(Type.String())),
  SubnetSize: Count,
  ForceNewCluster: maybe(Type.Boolean()),
  AutoLockManagers: maybe(Type.Boolean()),
  Availability,
  Spec: maybe(SwarmSpecSchema),
  // Creel extension: update these addresses when the machine's addresses change, as if they had been auto-detected
  FollowAddress: maybe(Type.Boolean()),
});

export const SwarmUnlockSchema = Type.Object({ UnlockKey: maybe(Type.String()) });

export const SwarmJoinSchema = Type.Object({
  ListenAddr: maybe(Type.String()),
  AdvertiseAddr: maybe(Type.String()),
  DataPathAddr: maybe(Type.String()),
  RemoteAddrs: maybe(Type.Array(Type.String())),
  JoinToken: maybe(Type.String()),
  Availability,
  // Creel extension: update these addresses when the machine's addresses change, as if they had been auto-detected
  FollowAddress: maybe(Type.Boolean()),
});

export const NodeAddressSchema = Type.Object({
  AdvertiseAddr: maybe(Type.String()),
  DataPathAddr: maybe(Type.String()),
  FollowAddress: maybe(Type.Boolean()),
  RemoteAddrs: maybe(Type.Array(Type.String())),
});

/** The root certificate that is trusted. */
export type TlsInfo = Record<"TrustRoot" | "CertIssuerSubject" | "CertIssuerPublicKey", string>;

/** The cluster and its settings. */
export interface Cluster extends Stored {
  Spec: Shown<SwarmSpec>;
  TLSInfo?: TlsInfo;
  RootRotationInProgress: boolean;
  DefaultAddrPool: string[];
  SubnetSize: number;
  DataPathPort: number;
  /** The release whose features the cluster offers. It rises when the last node is upgraded. Absent: 0.7.0. */
  ClusterVersion?: string;
}

/** The cluster with its join tokens. */
export interface Swarm extends Cluster {
  JoinTokens: { Worker: string; Manager: string; WorkerExpiresAt?: string; ManagerExpiresAt?: string };
}

interface RestoreQuery {
  listenAddr?: string;
  advertiseAddr?: string;
  dataPathAddr?: string;
  /** In a rehearsal, tasks may connect to hosts outside the cluster. */
  allowOutgoing?: boolean;
  /** Restores even if a manager of the original cluster answers. A rehearsal does not check that. */
  force?: boolean;
}

/** The REST routes of the cluster as a whole. */
export interface SwarmApi {
  "GET /swarm": { response: Swarm };
  /** Returns the node's id. */
  "POST /swarm/init": { body: Static<typeof SwarmInitSchema>; response: string };
  "POST /swarm/join": { body: Static<typeof SwarmJoinSchema> };
  /** Changes this node's addresses, or adds manager addresses. Omitted fields are unchanged. `IsLocal`: the machine has `Addr`. */
  "POST /creel/address": {
    body: Static<typeof NodeAddressSchema>;
    response: { Addr: string; IsLocal: boolean };
  };
  "POST /swarm/leave": { query: { force?: boolean } };
  "POST /swarm/update": {
    query: VersionQuery & {
      rotateWorkerToken?: boolean;
      rotateManagerToken?: boolean;
      rotateManagerUnlockKey?: boolean;
      /** Seconds for which a rotated token is valid. */
      tokenTTL?: number;
    };
    body: SwarmSpec;
  };
  "GET /swarm/unlockkey": { response: { UnlockKey: string } };
  "POST /swarm/unlock": { body: Static<typeof SwarmUnlockSchema> };
  /** The cluster's state as a file; encrypted with the unlock key if the managers are locked. */
  "GET /creel/backup": { media: "application/octet-stream" };
  /**
   * Restores a cluster from a state file, with this node as its only manager. The header X-Unlock-Key holds the key of an
   * encrypted file, and X-Backup-Password the password of its source repository, in base64.
   */
  "POST /creel/restore": {
    query: RestoreQuery;
    upload: "application/octet-stream";
    response: { NodeID: string };
  };
  /** Restores a cluster as a recovery drill: it only reads its repository, contacts none of the former nodes, and runs no schedules, alerts or certificate orders. Its tasks have no outgoing traffic. */
  "POST /creel/rehearse": {
    query: RestoreQuery;
    upload: "application/octet-stream";
    response: { NodeID: string };
  };
}
