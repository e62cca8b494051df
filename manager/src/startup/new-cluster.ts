import { type Clock, invalid, newId, type Random } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import { Availability, Cluster, ClusterSpec, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Identity } from "@creel/shared/tls";
import { DEFAULT_CERT_LIFE_MS, issueCertificate, newRoot } from "../cluster/ca/certificates.ts";
import { issueIdentity } from "../cluster/ca/service.ts";
import { newToken } from "../cluster/ca/tokens.ts";
import { newUnlockKey } from "../cluster/ca/unlock-key.ts";
import { checkClusterSpec, checkPool } from "../control/cluster.ts";
import { DEFAULT_POOLS, DEFAULT_SUBNET_SIZE } from "../state/store/subnets.ts";

const DEFAULT_DATA_PATH_PORT = 4789;

/** The settings of a new cluster, with Docker's defaults. */
export interface NewClusterOptions {
  spec?: Partial<ClusterSpec>;
  defaultAddrPool?: string[];
  subnetSize?: number;
  dataPathPort?: number;
  availability?: Availability;
}

/** A cluster that is not stored yet, and the identity of its first node. */
export interface NewCluster {
  identity: Identity;
  cluster: Cluster;
  availability: Availability;
}

/** Creates a cluster's root certificate, join tokens and the certificate of its first node. */
export async function newCluster(
  options: NewClusterOptions,
  { clock, random }: { clock: Clock; random: Random },
): Promise<NewCluster> {
  const spec = { ...DEFAULT_SPEC, ...options.spec };
  checkClusterSpec(spec);
  const pool = options.defaultAddrPool?.length ? options.defaultAddrPool : DEFAULT_POOLS;
  const subnetSize = options.subnetSize || DEFAULT_SUBNET_SIZE;
  checkPool(pool, subnetSize);
  const dataPathPort = options.dataPathPort || DEFAULT_DATA_PATH_PORT;
  if (dataPathPort < 1024 || dataPathPort > 49_151)
    throw invalid(`data path port ${dataPathPort} is not between 1024 and 49151`);
  const clusterId = newId(random);
  const subject = { nodeId: newId(random), role: NodeRole.NODE_ROLE_MANAGER };
  const root = await newRoot(clusterId, clock.now(), random);
  const rootPem = Buffer.from(root.certificate);
  const cluster = Cluster.fromPartial({
    featureLevel: FEATURE_LEVEL,
    id: clusterId,
    spec,
    rootCa: {
      certificate: rootPem,
      key: Buffer.from(root.key),
      workerToken: newToken(rootPem, random),
      managerToken: newToken(rootPem, random),
    },
    unlockKey: spec.autolock ? newUnlockKey(random) : "",
    defaultAddrPool: pool,
    subnetSize,
    dataPathPort,
  });
  const identity = await issueIdentity(cluster, subject, { clock, random, issueCertificate });
  return { identity, cluster, availability: options.availability ?? Availability.AVAILABILITY_ACTIVE };
}

const DEFAULT_SPEC: ClusterSpec = ClusterSpec.fromPartial({
  name: "default",
  taskHistoryLimit: 5,
  snapshotInterval: 10_000,
  heartbeatPeriod: 5_000,
  nodeCertExpiry: DEFAULT_CERT_LIFE_MS,
});
