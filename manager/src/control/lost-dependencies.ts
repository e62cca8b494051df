import { isDeepStrictEqual } from "node:util";
import { CreelError } from "@creel/shared";
import { backendTasks, lostDependencies } from "../loops/lost-tasks.ts";
import { answersPings, isJob, type StoreView } from "../store/mod.ts";
import { nodeName } from "../task-texts.ts";
import type { Proposal } from "./proposal.ts";

/** Refuses to replace working tasks by ones that could not reach a dependency, because its node would not learn their addresses. */
export function checkLostDependencies({ actions }: Proposal, view: StoreView): void {
  for (const { kind } of actions) {
    const next = kind?.$case === "putService" ? kind.value.service : undefined;
    const existing = next && view.service(next.id);
    if (!existing || isJob(existing) || isDeepStrictEqual(existing.spec.task, next.spec.task)) continue;
    const lost = lostDependencies(view, next).find(({ nodeId }) => answersPings(view, nodeId));
    if (!lost || backendTasks(view, existing).length === 0) continue;
    const node = nodeName(view, lost.nodeId);
    throw new CreelError("conflict", {
      message: `new tasks of ${next.spec.name} could not connect to ${lost.group.serviceName}, which still runs on ${node} although that node is marked down: restart creeld there, or give up on it with creel node update --availability drain ${node}`,
    });
  }
}
