// A node that shuts down may never return, so its writers are stopped and its standby copies get a final refresh.

import { sleep } from "@creel/shared";
import { CauseKind, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { type StandbysServer, StandbysService } from "@creel/shared/gen/cluster/v1/standby.ts";
import { isUnderLease } from "@creel/shared/leases";
import { unaryMethod } from "../../../cluster/grpc/unary-method.ts";
import type { ManagerContext } from "../../../feature.ts";
import type { ControllerContext } from "../../../orchestration/controllers/controller.ts";
import { newCause, stopTasks } from "../../../orchestration/loops/actions.ts";
import { isReady, isShuttingDown, isWanted, occupiesNode } from "../../../state/store/mod.ts";
import { currentCopy, isCopyable, type StandbyGroup, standbyGroups } from "./groups.ts";
import { refresh } from "./refresh.ts";

const POLL_MS = 250;

/** Serves requests for final copies during this leadership term. Returns the live set of node ids with a pending request. */
export function serveLastCopies(
  { server, replica }: ManagerContext,
  context: ControllerContext,
): ReadonlySet<string> {
  const waiting = new Set<string>();
  const service: StandbysServer = {
    makeLastCopies: unaryMethod(replica, async (_, call) => {
      const { nodeId } = server.identityOf(call);
      const groups = standbyGroups(context.view()).filter((group) => group.nodeId === nodeId);
      waiting.add(nodeId);
      await Promise.all(groups.map((group) => stopAndCopy(context, group))).finally(() =>
        waiting.delete(nodeId),
      );
      return {};
    }),
  };
  context.signal.throwIfAborted();
  server.add(StandbysService, service, {
    makeLastCopies: [NodeRole.NODE_ROLE_MANAGER, NodeRole.NODE_ROLE_WORKER],
  });
  context.signal.addEventListener("abort", () => server.remove(StandbysService));
  return waiting;
}

/** Has no timeout: the node enforces its own, and then shuts down without the copy. */
async function stopAndCopy(context: ControllerContext, group: StandbyGroup): Promise<void> {
  const { view, clock, signal, propose } = context;
  const { nodeId, volumes } = group;
  if (!isCopyable(view(), group) || !isReady(view().node(currentCopy(view(), group)?.nodeId ?? ""))) return;
  while (!signal.aborted && isReady(view().node(nodeId)) && isShuttingDown(view().node(nodeId))) {
    const writers = view()
      .recordsOnNode(nodeId)
      .filter((task) => occupiesNode(task) && isUnderLease({ volumes }, task.spec.container.mounts));
    if (writers.length === 0) return await refresh(context, group, true);
    const cause = newCause(CauseKind.CAUSE_VOLUME, {
      detail: "its node makes a last standby copy and shuts down",
    });
    await propose(stopTasks(writers.filter(isWanted), cause));
    await sleep(clock, POLL_MS, signal);
  }
}
