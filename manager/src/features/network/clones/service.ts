import { invalid } from "@creel/shared";
import { type CloneReport, type ClonesServer, ClonesService } from "@creel/shared/gen/cluster/v1/clones.ts";
import type { ObjectWrite } from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { CLONES } from "@creel/shared/kinds/clones";
import { isOtherProcessAt } from "@creel/shared/tls";
import type { CoreContext } from "../../../cluster/context.ts";
import { nodeAddress, peerHost } from "../../../cluster/grpc/addresses.ts";
import { unaryMethod } from "../../../cluster/grpc/unary-method.ts";
import type { StoreView } from "../../../state/store/mod.ts";

/** A report without news is stored only this often. */
const REFRESH_MS = 45_000;
const MAX_CLONES_PER_NODE = 8;
const MEMBERS = [NodeRole.NODE_ROLE_MANAGER, NodeRole.NODE_ROLE_WORKER];

/** Serves the checks and reports of clones until the manager stops. */
export function serveClones({ server, replica, peers, clock, stopped }: CoreContext): void {
  const service: ClonesServer = {
    check: unaryMethod(replica, async ({ processId }, call) => {
      const { nodeId } = server.identityOf(call);
      const node = replica.view().node(nodeId);
      const addr = node ? nodeAddress(node) : "";
      const isTaken = addr !== "" && (await isOtherProcessAt(peers, addr, { nodeId, processId }));
      return { otherAddr: isTaken ? addr : "", claimedAt: node?.description?.claimedAt ?? 0 };
    }),
    report: unaryMethod(replica, async (report, call) => {
      replica.requireLeader();
      const from = { nodeId: server.identityOf(call).nodeId, addr: peerHost(call.getPeer()) };
      const change = recordOf(replica.view(), from, report, Math.floor(clock.now()));
      if (change) await replica.commit([write([change])]);
      return {};
    }),
  };
  server.add(ClonesService, service, { check: MEMBERS, report: MEMBERS });
  stopped.addEventListener("abort", () => server.remove(ClonesService));
}

function recordOf(
  view: StoreView,
  { nodeId, addr }: { nodeId: string; addr: string },
  { id: ownId, uplink, hasEnded }: CloneReport,
  now: number,
): ObjectWrite | undefined {
  // the interface becomes part of a command that an operator copies
  if (!/^\w{1,64}$/.test(ownId) || !/^(\w[\w.:-]{0,14})?$/.test(uplink))
    throw invalid("the report of a clone has an invalid id or interface");
  const id = `${nodeId}/${ownId}`;
  const known = view.of(CLONES).get(id);
  if (hasEnded) return known && CLONES.remove(id);
  const isCurrent =
    known?.addr === addr && known.uplink === uplink && Math.abs(now - known.seenAt) < REFRESH_MS;
  const count = view.list(CLONES).filter((each) => each.nodeId === nodeId).length;
  if (isCurrent || (!known && count >= MAX_CLONES_PER_NODE)) return undefined;
  return CLONES.put({ id, meta: undefined, nodeId, addr, uplink, since: known?.since ?? now, seenAt: now });
}
