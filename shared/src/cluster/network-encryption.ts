import type { Network, Node } from "../gen/creel/cluster/v1/objects.ts";
import { hostnameOf } from "./node-name.ts";

/** Whether the network has the option `encrypted`, or the cluster's setting has encrypted it. */
export function isEncryptionRequested({ spec, encrypted }: Network): boolean {
  return encrypted || spec?.options.encrypted !== undefined;
}

/** Whether the node can encrypt networks. False until it has reported its description. */
export function canEncrypt({ description }: Pick<Node, "description">): boolean {
  return (description?.tunnelKey.length ?? 0) > 0;
}

/** A message that names the nodes that cannot encrypt; undefined if all can. */
export function encryptionSupportProblem(nodes: Node[]): string | undefined {
  const names = nodes.filter((node) => !canEncrypt(node)).map(hostnameOf);
  if (names.length === 0) return undefined;
  const shown =
    names.length > 3 ? `${names.slice(0, 3).join(", ")} and ${names.length - 3} more` : names.join(", ");
  return `${shown} cannot encrypt: each node needs a release of Creel that encrypts, and a kernel with WireGuard or /dev/net/tun`;
}
