import type { AllocateAttachments, SetAttachments } from "@creel/shared/gen/cluster/v1/actions.ts";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import type { CowTable } from "./cow-table.ts";
import { deny, type Outcome, type Transaction } from "./transaction.ts";

/** Replaces the node's attachments. `meta` stays, so that updates of the node are not out of sequence. */
export function setAttachments(tx: Transaction, { nodeId, attachments }: SetAttachments): Outcome {
  const node = tx.tables.nodes.get(nodeId);
  if (!node) return deny("no_such_node", { id: nodeId });
  const next = attachments
    .filter(({ networkId }) => tx.tables.networks.get(networkId))
    .map((requested) => {
      const existing = node.attachments.find(({ id }) => id === requested.id);
      return { ...requested, address: existing?.address ?? "", err: existing?.err ?? "" };
    });
  tx.nodes.replace({ ...node, attachments: next });
}

/** Sets addresses or errors of attachments that still exist. `meta` stays. */
export function allocateAttachments(tx: Transaction, { nodeId, addresses }: AllocateAttachments): Outcome {
  const node = tx.tables.nodes.get(nodeId);
  if (!node) return deny("no_such_node", { id: nodeId });
  const attachments = node.attachments.map((attachment) => {
    const allocated = addresses.find(({ id }) => id === attachment.id);
    return allocated ? { ...attachment, address: allocated.address, err: allocated.err } : attachment;
  });
  tx.nodes.replace({ ...node, attachments });
}

/** The parameters of the error `network_attached`, if a container is attached to the network. */
export function findAttachment(nodes: Pick<CowTable<Node>, "find">, networkId: string) {
  const attachmentOf = (node: Node) => node.attachments.find((other) => other.networkId === networkId);
  const node = nodes.find((other) => attachmentOf(other) !== undefined);
  if (!node) return undefined;
  return {
    id: networkId,
    container: attachmentOf(node)!.container || "that is being created",
    node: hostnameOf(node),
  };
}
