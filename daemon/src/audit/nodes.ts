import { type Manager, nodeAddress } from "@creel/manager";
import { createPromiseClient, messageOf, Semaphore, unary } from "@creel/shared";
import type { Audit, AuditEntry } from "@creel/shared/api/users";
import { type Node, NodeRole, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type AuditRequest,
  NodeAuditClient,
  type NodeAuditServer,
  NodeAuditService,
} from "@creel/shared/gen/cluster/v1/users.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { connect, type IdentitySource, type NodeServer } from "@creel/shared/tls";
import { type AuditLog, newest, parseEntry } from "./audit-log.ts";

const TIMEOUT_MS = 10_000;
const MAX_CONCURRENT = 16;

/** Lets managers read this node's audit log. */
export function serveAudit(server: NodeServer, log: AuditLog): void {
  const service: NodeAuditServer = {
    read: unary(async (request) => ({
      entries: (await log.read(request)).map((entry) => JSON.stringify(entry)),
    })),
  };
  server.add(NodeAuditService, service, { read: [NodeRole.NODE_ROLE_MANAGER] });
}

/** Reads the newest entries: of all nodes on a manager, otherwise of this node. Unreachable nodes become warnings. */
export async function readAudit(
  member: { manager: Manager | undefined; identity: IdentitySource } | undefined,
  localLog: AuditLog,
  request: AuditRequest,
): Promise<Audit> {
  const semaphore = new Semaphore(MAX_CONCURRENT);
  const audit: Audit = { Entries: await localLog.read(request), Warnings: [] };
  if (!member?.manager) return audit;
  const { manager, identity } = member;
  const add = async (node: Node) => {
    const name = hostnameOf(node);
    const found = await semaphore.run(() => readNode(node, identity, request));
    if (typeof found === "string") audit.Warnings.push(`the entries of ${name} are missing: ${found}`);
    // overwrite the name, so that a node cannot attribute entries to another node
    else
      audit.Entries = newest(
        [...audit.Entries, ...found.map((entry) => ({ ...entry, Node: name }))],
        request.limit,
      );
  };
  const others = manager
    .view()
    .nodes()
    .filter(({ id }) => id !== manager.nodeId);
  await Promise.all(others.map(add));
  audit.Warnings.sort();
  return audit;
}

/** Returns a node's entries, or an error message. */
async function readNode(
  node: Node,
  identity: IdentitySource,
  request: AuditRequest,
): Promise<AuditEntry[] | string> {
  const addr = nodeAddress(node);
  if (node.status?.state === NodeState.NODE_STATE_DOWN || addr === "") return "it is down";
  using client = connect(NodeAuditClient, addr, identity, { nodeId: node.id });
  try {
    const { entries } = await createPromiseClient<NodeAuditServer>(
      client,
      NodeAuditService,
      addr,
      TIMEOUT_MS,
    ).read(request);
    return entries.slice(-request.limit).flatMap((line) => parseEntry(line) ?? []);
  } catch (error) {
    return messageOf(error);
  }
}
