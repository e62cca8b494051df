import { X509Certificate } from "node:crypto";
import {
  type Clock,
  CreelError,
  createPromiseClient,
  invalid,
  type Millis,
  type PromiseClient,
  type Random,
  systemClock,
} from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import { CaClient, type CaServer, CaService, type IssueReply } from "@creel/shared/gen/cluster/v1/ca.ts";
import { type Availability, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  callLeader,
  connect,
  type Identity,
  type IdentitySource,
  oneWayTlsCredentials,
  openClient,
  unverifiedCredentials,
} from "@creel/shared/tls";
import { BACKDATE_MS, newCertificateRequest } from "./certificates.ts";
import { recertifyRequest } from "./expired.ts";
import { pinnedDigest, rootDigest } from "./tokens.ts";

const CALL_TIMEOUT_MS = 10_000;
/** How long a joining node waits while the managers elect a leader. */
const ELECTION_TIMEOUT_MS = 15_000;

export interface JoinOptions {
  /** host:port of one or more managers. */
  remoteAddrs: string[];
  token: string;
  availability: Availability;
}

export interface JoinResult {
  identity: Identity;
  /** UDP port of the cluster's overlay networks. */
  dataPathPort: number;
}

/**
 * Makes this machine a node: fetches the root certificate, compares it with the digest in the token, then requests a
 * certificate for a new key. A refusal (`wrong_ca`, `wrong_token`, `clock_skew`) is final; the next address is tried
 * only if a manager does not answer.
 */
export async function joinCluster(options: JoinOptions, clock: Clock = systemClock): Promise<JoinResult> {
  const { remoteAddrs: managers } = options;
  const digest = pinnedDigest(options.token);
  if (managers.length === 0) {
    throw invalid("the address of at least one manager is needed");
  }
  let root: string | undefined;
  return await callLeader({ managers, clock, retryForMs: ELECTION_TIMEOUT_MS }, async (addr) => {
    root ??= await fetchRoot(addr, digest, clock);
    return await requestWithToken(addr, root, options);
  });
}

/** Requests a certificate for a new key, for a node that already has one: before it expires, or after a role change. */
export async function renewIdentity(source: IdentitySource, managers: string[]): Promise<Identity> {
  const { key, csr } = await newCertificateRequest();
  return await callLeader({ managers, clock: systemClock, retryForMs: 0 }, async (addr) => {
    using client = connect(CaClient, addr, source, { role: NodeRole.NODE_ROLE_MANAGER });
    const reply = await callsTo(client, addr).issue({ csr: Buffer.from(csr), token: "", availability: 0 });
    return identityFrom(reply, key);
  });
}

/** Requests a certificate for a node whose own has expired. `token`: a join token; empty: none. */
export async function recertify(expired: Identity, managers: string[], token: string): Promise<Identity> {
  const { key, csr } = await newCertificateRequest();
  const credentials = oneWayTlsCredentials(expired.root, { role: NodeRole.NODE_ROLE_MANAGER });
  return await callLeader({ managers, clock: systemClock, retryForMs: 0 }, async (addr) => {
    using client = openClient(CaClient, addr, credentials);
    const request = recertifyRequest(expired, csr, token.trim());
    return identityFrom(await callsTo(client, addr).recertify(request), key);
  });
}

/** Milliseconds until a certificate should be renewed: at a random point between 50 and 80 percent of its lifetime. */
export function renewalDelay(certificate: string, now: Millis, random: Random): Millis {
  const { validFrom, validTo } = new X509Certificate(certificate);
  const from = Date.parse(validFrom);
  const at = from + (Date.parse(validTo) - from) * (0.5 + 0.3 * random.next());
  return Math.max(0, Math.round(at - now));
}

function callsTo(client: CaClient, addr: string): PromiseClient<CaServer> {
  return createPromiseClient<CaServer>(client, CaService, addr, CALL_TIMEOUT_MS);
}

async function fetchRoot(addr: string, expected: string, clock: Clock): Promise<string> {
  using client = openClient(CaClient, addr, unverifiedCredentials());
  const { certificate, time } = await callsTo(client, addr).getRoot({});
  const found = rootDigest(certificate);
  if (found !== expected) throw new CreelError("wrong_ca", { expected, found });
  if (time !== 0) checkClockSkew(clock.now() - time, addr);
  return Buffer.from(certificate).toString();
}

/** With more skew than certificates are backdated, one node's new certificates are not yet valid on the other. */
function checkClockSkew(skew: number, addr: string): void {
  if (Math.abs(skew) <= BACKDATE_MS) return;
  const hours = (Math.abs(skew) / 3_600_000).toFixed(1);
  throw new CreelError("clock_skew", { hours, direction: skew > 0 ? "ahead of" : "behind", addr });
}

async function requestWithToken(addr: string, root: string, options: JoinOptions): Promise<JoinResult> {
  const { key, csr } = await newCertificateRequest();
  using client = openClient(CaClient, addr, oneWayTlsCredentials(root, { role: NodeRole.NODE_ROLE_MANAGER }));
  const { availability } = options;
  const request = {
    csr: Buffer.from(csr),
    token: options.token.trim(),
    availability,
    featureLevel: FEATURE_LEVEL,
  };
  const reply = await callsTo(client, addr).issue(request);
  return { identity: identityFrom(reply, key), dataPathPort: reply.dataPathPort };
}

/** The identity with an issued certificate and its `key`. */
export function identityFrom(
  { nodeId, role, clusterId, certificate, root }: IssueReply,
  key: string,
): Identity {
  const pem = (bytes: Uint8Array) => Buffer.from(bytes).toString();
  return { nodeId, role, clusterId, key, certificate: pem(certificate), root: pem(root) };
}
