import { CreelError, invalid, isCreelError, messageOf } from "@creel/shared";
import type {
  AttachmentRefusal,
  AttachmentReport,
  AttachmentRequest,
} from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { Network, NodeAttachment } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ipv4Of, parseRange } from "@creel/shared/overlay-addresses";
import type { StoreView } from "../state/store/mod.ts";

/** Limit of attachments per node, as each uses an address and is sent to all nodes on the network. */
const MAX_ATTACHMENTS = 1_000;

/** Checks the attachments that a node requests: returns the valid ones, and errors for the others. */
export function checkAttachments(
  { attachments: requests }: AttachmentReport,
  nodeId: string,
  view: StoreView,
): { attachments: NodeAttachment[]; refusals: AttachmentRefusal[] } {
  const existing = new Set(view.node(nodeId)?.attachments.map(({ id }) => id));
  const attachments: NodeAttachment[] = [];
  const refusals: AttachmentRefusal[] = [];
  for (const request of requests) {
    try {
      if (attachments.length >= MAX_ATTACHMENTS) {
        throw new CreelError("too_many_attachments", { max: MAX_ATTACHMENTS });
      }
      const network = networkFor(request, existing.has(request.id), view);
      if (network.spec?.ipv6 && !existing.has(request.id) && !view.node(nodeId)?.description?.ipv6)
        throw new CreelError("unsupported", {
          message: `the network ${network.spec.name} has IPv6: upgrade Creel on this node, or enable IPv6 in its kernel`,
        });
      const { id, names, container } = request;
      const requestedAddress = allocatedAddress(network, request.address);
      attachments.push({
        id,
        networkId: network.id,
        requestedAddress,
        names,
        container,
        address: "",
        err: "",
      });
    } catch (error) {
      const code = isCreelError(error) ? error.code : "internal";
      refusals.push({ id: request.id, code, text: messageOf(error) });
    }
  }
  return { attachments, refusals };
}

function networkFor({ network: reference }: AttachmentRequest, exists: boolean, view: StoreView): Network {
  const network = view.network(reference) ?? view.networkByName(reference);
  if (!network?.spec) throw new CreelError("no_such_network", { id: reference });
  if (!exists && !network.spec.attachable) {
    throw new CreelError("network_not_attachable", { name: network.spec.name });
  }
  return network;
}

/** The IPv4 address to allocate for a requested address. */
function allocatedAddress(network: Network, requested: string): string {
  if (!requested.includes(":")) return requested;
  const address = ipv4Of(network, requested);
  if (address !== "") return address;
  const { name, ipv6, subnet6 } = network.spec;
  throw invalid(
    ipv6
      ? `${requested} is not available on the network ${name}: use one of the first ${parseRange(network.subnet)?.count} addresses of ${subnet6}`
      : `the network ${name} has no IPv6 addresses: create it with --ipv6`,
  );
}
