import { X509Certificate } from "node:crypto";
import { CreelError, invalid, type Millis, newId } from "@creel/shared";
import { UNVERSIONED_LEVEL } from "@creel/shared/features";
import type {
  CaServer,
  IssueReply,
  IssueRequest,
  RecertifyRequest,
} from "@creel/shared/gen/cluster/v1/ca.ts";
import {
  Availability,
  type Cluster,
  Node,
  NodeRole,
  NodeState,
  type RootCa,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { type Identity, issuerOf, roleName } from "@creel/shared/tls";
import type { ServerUnaryCall } from "@grpc/grpc-js";
import type { CoreContext } from "../context.ts";
import { unaryMethod } from "../grpc/unary-method.ts";
import { requireClusterLevel } from "../membership/feature-level.ts";
import { effectiveRole } from "../membership/roles.ts";
import { DEFAULT_CERT_LIFE_MS, type issueCertificate, newCertificateRequest } from "./certificates.ts";
import { authenticateRecertify, checkLatestCertificate } from "./expired.ts";
import { identityFrom } from "./join.ts";
import { signerOf, trustedRoots } from "./root-rotation.ts";
import { sameToken } from "./tokens.ts";

type CaContext = CoreContext & { issueCertificate: typeof issueCertificate };

/** Serves the root certificate, and issues certificates to new nodes with a join token and to nodes that renew theirs. */
export class CertificateAuthority {
  readonly #context: CaContext;

  constructor(context: CaContext) {
    this.#context = context;
  }

  /** The gRPC service. Its methods accept calls without a client certificate, and check their callers themselves. */
  service(): CaServer {
    const { replica } = this.#context;
    return {
      getRoot: unaryMethod(replica, async () => ({
        certificate: Buffer.from(this.#root().certificate),
        time: this.#context.clock.now(),
      })),
      issue: unaryMethod(replica, (request, call) => this.#issue(request, call)),
      recertify: unaryMethod(replica, (request) => this.#recertify(request)),
    };
  }

  /**
   * Renews this manager's certificate with the root in its local store, because managers with expired certificates cannot elect
   * a leader. Returns undefined while the store is behind the log or lacks the root that issued `current`.
   */
  async renewOwn(current: Identity): Promise<Identity | undefined> {
    const { replica } = this.#context;
    const { applied, commit } = replica.status();
    const { rootCa } = replica.view().cluster();
    if (!rootCa || applied < commit) return undefined;
    if (!issuerOf(new X509Certificate(current.certificate), trustedRoots(rootCa).toString()))
      return undefined;
    return await issueIdentity(replica.view().cluster(), current, this.#context);
  }

  /** Replaces a node's expired certificate. Needs a join token, unless it is the latest and expired within a year. */
  async #recertify(request: RecertifyRequest): Promise<IssueReply> {
    const { replica, clock, logger } = this.#context;
    const { nodeId, clusterId, certificate } = authenticateRecertify(
      request,
      trustedRoots(this.#root()).toString(),
    );
    const view = await replica.linearizableView();
    if (clusterId !== view.cluster().id) throw new CreelError("unauthenticated");
    const node = view.node(nodeId);
    if (!node) throw new CreelError("node_removed", { id: nodeId });
    const role = effectiveRole(node);
    if (request.token === "") checkLatestCertificate(certificate, node, clock.now());
    else if (roleForToken(request.token, this.#root(), clock.now()) !== role)
      throw invalid(
        `node ${nodeId} is a ${roleName(role)}: use the token of creel swarm join-token ${roleName(role)}`,
      );
    logger.info(
      { node: nodeId, expired: certificate.validTo },
      "replacing the expired certificate of a node",
    );
    return await issueFor(replica.view().cluster(), { nodeId, role }, request.csr, this.#context);
  }

  #root(): RootCa {
    const root = this.#context.replica.view().cluster().rootCa;
    if (!root) throw new CreelError("no_leader");
    return root;
  }

  async #issue(request: IssueRequest, call: ServerUnaryCall<IssueRequest, IssueReply>): Promise<IssueReply> {
    if (request.token !== "") return await this.#admitNode(request);
    const peer = this.#context.server.identityOf(call);
    const view = await this.#context.replica.linearizableView();
    const node = view.node(peer.nodeId);
    if (!node) throw new CreelError("node_removed", { id: peer.nodeId });
    const subject = { nodeId: node.id, role: effectiveRole(node) };
    return await issueFor(view.cluster(), subject, request.csr, this.#context);
  }

  /** Adds a node with the role of its join token. It is in the store before it receives its certificate. */
  async #admitNode(request: IssueRequest): Promise<IssueReply> {
    const { replica, random, logger } = this.#context;
    replica.requireLeader();
    const role = roleForToken(request.token, this.#root(), this.#context.clock.now());
    requireClusterLevel("this machine", request.featureLevel ?? UNVERSIONED_LEVEL, replica.view());
    const id = newId(random);
    const reply = await issueFor(replica.view().cluster(), { nodeId: id, role }, request.csr, this.#context);
    await replica.commit([
      { kind: { $case: "putNode", value: { node: newNode(id, role, request.availability), ifVersion: 0 } } },
    ]);
    logger.info({ node: id, role: roleName(role) }, "node joined the cluster");
    return reply;
  }
}

type Subject = Pick<Identity, "nodeId" | "role">;
type Issuer = Pick<CaContext, "clock" | "random" | "issueCertificate">;

/** Creates a key on this machine, and signs its certificate with the cluster's root. */
export async function issueIdentity(cluster: Cluster, subject: Subject, issuer: Issuer): Promise<Identity> {
  const { key, csr } = await newCertificateRequest();
  return identityFrom(await issueFor(cluster, subject, csr, issuer), key);
}

async function issueFor(
  { id: clusterId, spec, rootCa, dataPathPort }: Cluster,
  { nodeId, role }: Subject,
  csr: Uint8Array,
  { clock, random, issueCertificate }: Issuer,
): Promise<IssueReply> {
  const { root, intermediate } = signerOf(rootCa);
  const lifetime = spec?.nodeCertExpiry || DEFAULT_CERT_LIFE_MS;
  const subject = { nodeId, role, clusterId };
  const leaf = await issueCertificate(root, csr, subject, lifetime, clock.now(), random);
  const certificate = Buffer.from(leaf + intermediate);
  return { ...subject, certificate, root: trustedRoots(rootCa), dataPathPort };
}

function roleForToken(token: string, root: RootCa, now: Millis): NodeRole {
  const manager = sameToken(token, root.managerToken);
  if (!manager && !sameToken(token, root.workerToken)) throw new CreelError("wrong_token");
  const expires = manager ? root.managerTokenExpires : root.workerTokenExpires;
  if (expires !== 0 && now >= expires) {
    throw new CreelError("expired_token", { at: new Date(expires).toISOString() });
  }
  return manager ? NodeRole.NODE_ROLE_MANAGER : NodeRole.NODE_ROLE_WORKER;
}

/** A node whose agent has not connected yet. */
export function newNode(id: string, role: NodeRole, availability: Availability): Node {
  const isValid = Object.values(Availability).includes(availability);
  const spec = { role, availability: isValid ? availability : Availability.AVAILABILITY_ACTIVE };
  return Node.fromPartial({ id, spec, status: { state: NodeState.NODE_STATE_UNKNOWN } });
}
