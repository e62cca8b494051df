import { CreelError, invalid } from "@creel/shared";
import { levelOf } from "@creel/shared/features";
import type { RemoveNode, UpdateNode } from "@creel/shared/gen/cluster/v1/control.ts";
import { Availability, type Node, NodeRole, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { PUBLIC_ADDRESS_LABEL, parsePublicAddresses } from "@creel/shared/public-address";
import { requireClusterLevel } from "../cluster/membership/feature-level.ts";
import { forgetDispensableVolumesOn } from "../state/locations/mod.ts";
import type { Proposal, RequestContext } from "./proposal.ts";

/** Changes a node's labels, availability or role. */
export function updateNode(request: UpdateNode, context: RequestContext): Proposal {
  const existing = context.view.node(request.id);
  if (!existing) throw new CreelError("no_such_node", { id: request.id });
  if (request.version !== existing.meta?.version) throw new CreelError("out_of_sequence");
  const { spec } = request;
  if (!spec) throw invalid("spec is missing");
  if (!Object.values(Availability).includes(spec.availability)) throw invalid("invalid availability");
  if (!Object.values(NodeRole).includes(spec.role)) throw invalid("invalid role");
  const addresses = spec.labels[PUBLIC_ADDRESS_LABEL];
  const hasChanged = addresses !== existing.spec.labels[PUBLIC_ADDRESS_LABEL];
  if (addresses && hasChanged && !parsePublicAddresses(addresses))
    throw invalid(`${PUBLIC_ADDRESS_LABEL} must be a comma-separated list of IP addresses, or none`);
  if (isManager(existing) && spec.role === NodeRole.NODE_ROLE_WORKER) checkDemotion(existing, context);
  if (!isManager(existing) && spec.role === NodeRole.NODE_ROLE_MANAGER)
    requireClusterLevel(hostnameOf(existing), levelOf(existing), context.view);
  return {
    actions: [
      { kind: { $case: "putNode", value: { node: { ...existing, spec }, ifVersion: request.version } } },
    ],
    id: existing.id,
    warnings: [],
  };
}

/** Removes a node that is down, or with `force` also one that is ready. With `force`, its members start empty elsewhere. */
export function removeNode(request: RemoveNode, { view }: RequestContext): Proposal {
  const existing = view.node(request.id);
  if (!existing) throw new CreelError("no_such_node", { id: request.id });
  if (existing.manager) throw new CreelError("node_is_manager", { id: existing.id });
  if (!request.force && existing.status?.state === NodeState.NODE_STATE_READY) {
    throw new CreelError("node_not_down", { id: existing.id });
  }
  const forget = request.force ? forgetDispensableVolumesOn(existing.id, view) : [];
  return {
    actions: [{ kind: { $case: "removeNode", value: existing.id } }, ...forget],
    id: existing.id,
    warnings: [],
  };
}

function isManager(node: Node): boolean {
  return node.spec?.role === NodeRole.NODE_ROLE_MANAGER;
}

function checkDemotion(node: Node, { view, raft }: RequestContext): void {
  if (view.nodes().filter(isManager).length <= 1) throw new CreelError("demote_last_manager");
  const raftId = node.manager?.raftId ?? 0;
  if (!raft.voters.includes(raftId)) return;
  const isActive = (id: number) =>
    id === raft.id || raft.progress.some((progress) => progress.id === id && progress.active);
  const remaining = raft.voters.filter((id) => id !== raftId);
  if (remaining.filter(isActive).length <= remaining.length / 2) throw new CreelError("quorum_would_be_lost");
}
