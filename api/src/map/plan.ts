import type { Plan, PlannedTask } from "@creel/shared";
import type { PlanResponse } from "@creel/shared/api/plan";
import { fromMillis } from "../http/time.ts";

/** The maximum number of tasks listed in a response; `Counts` includes all. */
const MAX_TASKS = 10_000;
const ACTIONS = ["create", "keep", "replace", "move", "stop", "wait"] as const;

/** The response to POST /creel/plan. */
export function toPlan(plan: Plan): PlanResponse {
  const node = (id: string) => (id === "" ? undefined : { ID: id, Hostname: plan.nodeNames[id] ?? id });
  let remaining = MAX_TASKS;
  const task = (planned: PlannedTask) => ({
    Action: planned.action,
    Slot: planned.slot || undefined,
    TaskID: planned.taskId || undefined,
    Node: node(planned.nodeId),
    From: planned.fromNodeId === planned.nodeId ? undefined : node(planned.fromNodeId),
    Reason: planned.reason || undefined,
  });
  return {
    Version: { Index: plan.index },
    At: fromMillis(plan.at),
    Services: plan.services.map((service) => {
      const listed = service.tasks.slice(0, remaining);
      remaining -= listed.length;
      return {
        ID: service.id,
        Name: service.name,
        Change: service.change,
        Counts: countsOf(service.tasks),
        Tasks: listed.map(task),
      };
    }),
    Routes:
      plan.routes.length === 0
        ? undefined
        : plan.routes.map(({ id, change, serviceName }) => ({
            ID: id,
            Change: change,
            ServiceName: serviceName,
          })),
    Truncated: plan.services.reduce((sum, { tasks }) => sum + tasks.length, 0) > MAX_TASKS,
    Fits: plan.fits,
    WithoutANode: {
      Fits: plan.withoutANode.fits,
      Checked: plan.withoutANode.checked,
      Nodes: plan.withoutANode.nodes,
      Losses: plan.withoutANode.losses.map(({ nodeId, unplaced }) => ({
        Node: node(nodeId)!,
        Unplaced: unplaced.map((service) => ({
          ServiceID: service.serviceId,
          ServiceName: service.serviceName,
          Tasks: service.tasks,
          Reason: service.reason,
        })),
      })),
    },
    Complete: plan.complete,
    Warnings: plan.warnings,
  };
}

function countsOf(tasks: PlannedTask[]): Record<string, number> {
  const counts = Object.fromEntries(ACTIONS.map((action) => [action, 0]));
  for (const { action } of tasks) counts[action]!++;
  return counts;
}
