import type { Clock, Plan, Unplaced } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { strandedSleepers } from "../../orchestration/scheduler/mod.ts";
import { hasSleepers } from "../../state/feature-state/mod.ts";
import { Locations } from "../../state/locations/mod.ts";
import { isDown, isLive, type StoreView } from "../../state/store/mod.ts";
import { unplaced } from "./difference.ts";
import type { DryRun } from "./dry-run.ts";

/** Real time for all nodes together. */
const MAX_WORK_MS = 5_000;

/**
 * Simulates the loss of each node that runs tasks or may host a waking service, busiest first. Returns the tasks that no other
 * node could run.
 */
export async function simulateNodeLosses(settled: DryRun, clock: Clock): Promise<Plan["withoutANode"]> {
  const deadline = clock.now() + MAX_WORK_MS;
  const nodes = busyNodes(settled.view);
  const losses: Plan["withoutANode"]["losses"] = [];
  let checked = 0;
  for (const node of nodes) {
    if (checked > 0 && clock.now() >= deadline) break;
    const unplacedTasks = await unplacedWithout(settled, node);
    if (unplacedTasks.length > 0) losses.push({ nodeId: node.id, unplaced: unplacedTasks });
    checked++;
  }
  return { fits: losses.length === 0, checked, nodes: nodes.length, losses };
}

export function busyNodes(view: StoreView): Node[] {
  return view
    .nodes()
    .filter((node) => !isDown(node))
    .map((node) => ({ node, tasks: view.recordsOnNode(node.id).filter(isLive).length }))
    .filter(({ tasks }) => tasks > 0 || hasSleepers(view))
    .sort((a, b) => b.tasks - a.tasks)
    .map(({ node }) => node);
}

async function unplacedWithout(settled: DryRun, node: Node): Promise<Unplaced[]> {
  const before = new Set(unplaced(settled.view).map((task) => task.id));
  const dryRun = settled.fork();
  await dryRun.loseNode(node);
  const found = new Map<string, Unplaced>();
  const add = (serviceId: string, serviceName: string, tasks: number, schedulerReason: string): void => {
    const reason = dataReason(settled.view, node, serviceId) ?? schedulerReason;
    found.set(serviceId, { serviceId, serviceName, tasks, reason });
  };
  const displaced = unplaced(dryRun.view).filter(({ id }) => !before.has(id));
  for (const [id, tasks] of Map.groupBy(displaced, ({ serviceId }) => serviceId))
    add(id, tasks[0].group.serviceName, tasks.length, tasks[0].err);
  for (const [id, { service, reason }] of strandedSleepers(dryRun.view))
    if (!strandedSleepers(settled.view).has(id)) add(id, service.spec.name, 1, reason);
  return [...found.values()];
}

/** Replaces the scheduler's reason, whose advice about a down node would mislead when the loss is only simulated. */
function dataReason(view: StoreView, node: Node, serviceId: string): string | undefined {
  const locations = Locations.of(view);
  const name = [...locations.names()].find(
    (each) =>
      locations.servicesOf(each).some(({ id }) => id === serviceId) &&
      locations.copiesOf(each).some(({ nodeId }) => nodeId === node.id),
  );
  return name && `the data of volume ${name} is on ${hostnameOf(node)}`;
}
