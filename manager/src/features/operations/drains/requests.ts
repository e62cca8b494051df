import { isDeepStrictEqual } from "node:util";
import { conflict, invalid } from "@creel/shared";
import { type Node, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type DrainNode, NodeDrain } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { ABSENT, write } from "@creel/shared/kind";
import { PROCEDURES } from "@creel/shared/kinds/procedures";
import { hostnameOf } from "@creel/shared/node-name";
import { immovableData } from "@creel/shared/retirement";
import type { Proposal, RequestContext } from "../../../control/proposal.ts";
import type { StoreView } from "../../../state/store/mod.ts";
import { newProcedure, runningProcedures } from "../../base/procedures/procedure.ts";
import { dataOn } from "./data.ts";
import { DRAIN, MAX_BALANCER_WAIT_MS } from "./steps.ts";

/** Starts a drain or retirement. If an equivalent one is already running, returns its id instead. */
export function drainNode(request: DrainNode, { view }: RequestContext): Proposal {
  const node = view.requireNode(request.nodeId);
  if (request.balancerWait > MAX_BALANCER_WAIT_MS)
    throw invalid("the wait for a load balancer can be at most 24h");
  if ((request.dnsWait ?? 0) > MAX_BALANCER_WAIT_MS) throw invalid("the wait for DNS can be at most 24h");
  const isSame = (other: DrainNode) =>
    request.retire ? other.retire && other.nodeId === node.id : isDeepStrictEqual(other, request);
  const same = runningProcedures(view).find(
    ({ drain, cancelled }) => drain && !cancelled && isSame(drain.request),
  );
  if (same) return { actions: [], id: same.id, warnings: [] };
  const blocker = request.retire && retirementBlocker(view, node, request);
  if (blocker) throw conflict(`${hostnameOf(node)} cannot be retired: ${blocker}`);
  const procedure = newProcedure(view, DRAIN, {
    kind: request.retire ? "retirement" : "drain",
    subject: hostnameOf(node),
    cancellable: true,
    drain: NodeDrain.fromPartial({ request }),
  });
  return { actions: [write([PROCEDURES.put(procedure, ABSENT)])], id: procedure.id, warnings: [] };
}

function retirementBlocker(
  view: StoreView,
  node: Node,
  { successorId, leaveKeptCopies }: DrainNode,
): string | undefined {
  const leaving = runningProcedures(view).flatMap(({ drain }) =>
    drain?.request.retire ? drain.request.nodeId : [],
  );
  const others = view.nodes().filter(({ id }) => id !== node.id && !leaving.includes(id));
  const hasSuccessor = others.some(({ id }) => id === successorId);
  if (successorId !== "" && !hasSuccessor) return "its successor does not stay in the cluster";
  if (!hasSuccessor && !others.some(({ spec }) => spec.role === NodeRole.NODE_ROLE_MANAGER))
    return "it is the last manager, and has no successor";
  return immovableData(dataOn(view, node), leaveKeptCopies);
}
