import type { Clock, Plan, Random, Unplaced } from "@creel/shared";
import type { Node } from "@creel/shared/gen/cluster/v1/objects.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { hasSleepers } from "../../state/feature-state/mod.ts";
import { Locations } from "../../state/locations/mod.ts";
import { isDown, isLive, type Store, type StoreView } from "../../state/store/mod.ts";
import { strandedSleepers } from "../scheduler/mod.ts";
import { unplaced } from "./difference.ts";
import { DryRun } from "./dry-run.ts";

/** Real time for all nodes together. */
const MAX_WORK_MS = 5_000;

/**
 * Simulates the loss of each node that runs tasks or may host a waking service, busiest first. Returns the tasks that no other
 * node could run.
 */
export async function simulateNodeLosses(
  store: Store,
  environment: { clock: Clock; random: Random },
  isEnabled: boolean,
): Promise<Plan["withoutANode"]> {
  const deadline = environment.clock.now() + MAX_WORK_MS;
  const nodes = busyNodes(store.view());
  const losses: Plan["withoutANode"]["losses"] = [];
  let checked = 0;
  for (const node of nodes) {
    if (!isEnabled || (checked > 0 && environment.clock.now() >= deadline)) break;
    const unplacedTasks = await unplacedWithout(store, node, environment);
    if (unplacedTasks.length > 0) losses.push({ nodeId: node.id, unplaced: unplacedTasks });
    checked++;
  }
  return { fits: losses.length === 0, checked, nodes: nodes.length, losses };
}

function busyNodes(view: StoreView): Node[] {
  return view
    .nodes()
    .filter((node) => !isDown(node))
    .map((node) => ({ node, tasks: view.recordsOnNode(node.id).filter(isLive).length }))
    .filter(({ tasks }) => tasks > 0 || hasSleepers(view))
    .sort((a, b) => b.tasks - a.tasks)
    .map(({ node }) => node);
}

async function unplacedWithout(
  store: Store,
  node: Node,
  environment: { clock: Clock; random: Random },
): Promise<Unplaced[]> {
  const before = new Set(unplaced(store.view()).map((task) => task.id));
  const dryRun = new DryRun(store.fork(), environment);
  await dryRun.loseNode(node);
  const found = new Map<string, Unplaced>();
  for (const task of unplaced(dryRun.view)) {
    if (before.has(task.id)) continue;
    const { serviceId } = task;
    const existing = found.get(serviceId);
    if (existing) existing.tasks++;
    else
      found.set(serviceId, {
        serviceId,
        serviceName: task.group.serviceName,
        tasks: 1,
        reason: dataReason(store.view(), node, serviceId) ?? task.err,
      });
  }
  for (const [serviceId, { service, reason }] of strandedSleepers(dryRun.view)) {
    if (strandedSleepers(store.view()).has(serviceId)) continue;
    const text = dataReason(store.view(), node, serviceId) ?? reason;
    found.set(serviceId, { serviceId, serviceName: service.spec.name, tasks: 1, reason: text });
  }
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
