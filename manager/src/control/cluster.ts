import { CreelError, invalid, type Millis } from "@creel/shared";
import type { UpdateCluster } from "@creel/shared/gen/cluster/v1/control.ts";
import type { Cluster, ClusterSpec, RootCa } from "@creel/shared/gen/cluster/v1/objects.ts";
import { encryptionSupportProblem } from "@creel/shared/network-encryption";
import { MIN_CERT_LIFE_MS, type RootKeys } from "../cluster/ca/certificates.ts";
import { newRotation } from "../cluster/ca/root-rotation.ts";
import { newToken } from "../cluster/ca/tokens.ts";
import { newUnlockKey } from "../cluster/ca/unlock-key.ts";
import { putCluster } from "../orchestration/loops/actions.ts";
import { parseCidr } from "../state/store/mod.ts";
import type { Proposal, RequestContext } from "./proposal.ts";

const MIN_TOKEN_TTL_MS = 1_000;
const MAX_TOKEN_TTL_MS = 87_600 * 3_600_000;
const MIN_SPREAD_AFTER_MS = 1_000;
const MAX_OLD_SNAPSHOTS = 1_000;

/** Changes the cluster's settings, and rotates join tokens, the unlock key or the root CA. */
export async function updateCluster(request: UpdateCluster, context: RequestContext): Promise<Proposal> {
  const existing = context.view.cluster();
  if (!existing.rootCa) throw new CreelError("no_leader");
  if (request.version !== existing.meta?.version) throw new CreelError("out_of_sequence");
  const spec = request.spec ?? existing.spec;
  checkClusterSpec(spec);
  const failure =
    spec.encryptTraffic && !existing.spec?.encryptTraffic && encryptionSupportProblem(context.view.nodes());
  if (failure) throw new CreelError("unsupported", { message: `traffic cannot be encrypted: ${failure}` });
  const rootCa = await updatedRoot(request, existing, existing.rootCa, spec, context);
  // If the root key was compromised, so was the managers' state, which includes the network key.
  const rotatesRoot = rootCa.rotation !== existing.rootCa.rotation;
  const cluster: Cluster = {
    ...existing,
    ...updatedPool(request, existing),
    spec,
    rootCa,
    networkKeys: existing.networkKeys.map((key) => (rotatesRoot ? { ...key, rotateAt: 0 } : key)),
    unlockKey: updatedUnlockKey(request, existing, spec, context),
  };
  return { actions: [putCluster(cluster)], id: existing.id, warnings: [] };
}

function updatedPool({ addressPool }: UpdateCluster, existing: Cluster): Partial<Cluster> {
  if (!addressPool) return {};
  const defaultAddrPool = addressPool.subnets.length > 0 ? addressPool.subnets : existing.defaultAddrPool;
  const subnetSize = addressPool.subnetSize || existing.subnetSize;
  checkPool(defaultAddrPool, subnetSize);
  return { defaultAddrPool, subnetSize };
}

async function updatedRoot(
  request: UpdateCluster,
  existing: Cluster,
  root: RootCa,
  spec: ClusterSpec,
  { clock, random }: RequestContext,
): Promise<RootCa> {
  const updated = { ...root };
  const requested = requestedRoot(request);
  const rotates = requested ? !isTarget(root, requested) : spec.forceRotate !== existing.spec?.forceRotate;
  if (rotates) {
    updated.rotation = await newRotation(root, requested, existing.id, clock.now(), random);
  }
  const expires = expiry(request, clock.now());
  if (request.rotateWorkerToken) {
    updated.workerToken = newToken(root.certificate, random);
    updated.workerTokenExpires = expires;
  }
  if (request.rotateManagerToken) {
    updated.managerToken = newToken(root.certificate, random);
    updated.managerTokenExpires = expires;
  }
  return updated;
}

/** When the new join tokens expire; 0: never. */
function expiry({ tokenTtl, rotateWorkerToken, rotateManagerToken }: UpdateCluster, now: Millis): Millis {
  if (tokenTtl === 0) return 0;
  if (!rotateWorkerToken && !rotateManagerToken) {
    throw invalid("a lifetime can only be set for a new join token: rotate the token too");
  }
  if (tokenTtl < MIN_TOKEN_TTL_MS || tokenTtl > MAX_TOKEN_TTL_MS) {
    throw invalid("the lifetime of a join token must be between 1s and 87600h (10 years)");
  }
  return now + tokenTtl;
}

function requestedRoot({ signingCaCert, signingCaKey }: UpdateCluster): RootKeys | undefined {
  if (signingCaCert.length === 0 && signingCaKey.length === 0) return undefined;
  if (signingCaCert.length === 0 || signingCaKey.length === 0) {
    throw invalid(
      "a CA certificate needs its key and vice versa: external certificate authorities are not supported",
    );
  }
  return {
    certificate: Buffer.from(signingCaCert).toString(),
    key: Buffer.from(signingCaKey).toString(),
  };
}

/** Whether `target` is already the root, or the target of the rotation in progress. */
function isTarget(root: RootCa, target: RootKeys): boolean {
  return Buffer.from((root.rotation ?? root).certificate).equals(Buffer.from(target.certificate));
}

function updatedUnlockKey(
  { rotateUnlockKey }: UpdateCluster,
  existing: Cluster,
  spec: ClusterSpec,
  { random }: RequestContext,
): string {
  if (!spec.autolock) {
    if (rotateUnlockKey) throw invalid("cannot rotate because autolock is not turned on");
    return "";
  }
  return existing.unlockKey === "" || rotateUnlockKey ? newUnlockKey(random) : existing.unlockKey;
}

/** Rejects invalid settings. Zero selects the default. */
export function checkClusterSpec(spec: ClusterSpec): void {
  if (spec.taskHistoryLimit < 0) throw invalid("task history limit cannot be negative");
  if (spec.heartbeatPeriod !== 0 && spec.heartbeatPeriod < 100) {
    throw invalid("heartbeat period must be at least 100ms");
  }
  if (spec.spreadAfter && spec.spreadAfter < MIN_SPREAD_AFTER_MS) {
    throw invalid("the delay before replicas spread again must be at least 1s, or 0 for never");
  }
  if (spec.nodeCertExpiry !== 0 && spec.nodeCertExpiry < MIN_CERT_LIFE_MS) {
    throw invalid("minimum certificate expiry time is: 1h0m0s");
  }
  if (spec.oldSnapshots > MAX_OLD_SNAPSHOTS) {
    throw invalid(`at most ${MAX_OLD_SNAPSHOTS} old snapshots can be kept`);
  }
}

/** Rejects an invalid address pool. */
export function checkPool(pool: string[], subnetSize: number): void {
  if (subnetSize < 1 || subnetSize > 29) throw invalid(`subnet size ${subnetSize} is not between 1 and 29`);
  for (const range of pool) {
    const parsed = parseCidr(range);
    if (!parsed) throw invalid(`invalid default address pool ${range}: not an IPv4 CIDR`);
    if (parsed.size > subnetSize) {
      throw invalid(`default address pool ${range} is smaller than one subnet of size /${subnetSize}`);
    }
  }
}
