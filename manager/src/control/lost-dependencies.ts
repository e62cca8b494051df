import { isDeepStrictEqual } from "node:util";
import { CreelError } from "@creel/shared";
import type { Service } from "@creel/shared/gen/cluster/v1/objects.ts";
import { backendTasks, lostDependencies } from "../loops/lost-tasks.ts";
import { CONFIGS, SECRETS, servicesUsing } from "../secrets-and-configs.ts";
import { answersPings, isJob, isReady, type StoreView } from "../store/mod.ts";
import { nodeName } from "../task-texts.ts";
import type { Proposal } from "./proposal.ts";

/** Refuses to replace working tasks by ones that could not reach a dependency, because its node would not learn their addresses. */
export function checkLostDependencies(proposal: Proposal, view: StoreView): void {
  if (view.nodes().every(isReady)) return;
  for (const next of restartedBy(proposal, view)) {
    const lost = lostDependencies(view, next).find(({ nodeId }) => answersPings(view, nodeId));
    if (!lost || isJob(next) || backendTasks(view, view.service(next.id) ?? next).length === 0) continue;
    const node = nodeName(view, lost.nodeId);
    throw new CreelError("conflict", {
      message: `new tasks of ${next.spec.name} could not connect to ${lost.group.serviceName}, which still runs on ${node} although that node is marked down: restart creeld there, or give up on it with creel node update --availability drain ${node}`,
    });
  }
}

/** The services whose tasks an update, a rotation or a rebalance would replace, with their new specs. */
function restartedBy({ actions, moves = [] }: Proposal, view: StoreView): Set<Service> {
  const updated = actions.flatMap(({ kind }): Service[] => {
    if (kind?.$case === "setRevision")
      return [SECRETS, CONFIGS].flatMap((each) => servicesUsing(view, each, kind.value.id));
    const next = kind?.$case === "putService" ? kind.value.service : undefined;
    const existing = next && view.service(next.id);
    return existing && !isDeepStrictEqual(existing.spec.task, next.spec.task) ? [next] : [];
  });
  const moved = moves.flatMap(({ taskId }) => view.service(view.record(taskId)?.serviceId ?? "") ?? []);
  return new Set([...updated, ...moved]);
}
