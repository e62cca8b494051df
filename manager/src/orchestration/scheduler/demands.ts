// The room that a deployment still needs: for its pending tasks, and for those of services that start later.
import { type Service, TaskSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { replicasIn } from "../../state/feature-state/scaling-rule.ts";
import { dataVolumes } from "../../state/locations/mod.ts";
import {
  isJob,
  isLive,
  isPerNode,
  nextTask,
  occupiesNode,
  type StoreView,
  slotOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { filters, fitsSpec } from "./filters.ts";
import { sizesIn } from "./needs.ts";
import {
  commonNodes,
  countOf,
  type DataNodes,
  type Requirements,
  type ResourceAmount,
  requirementsOf,
  reservationOf,
  reservesAnything,
} from "./requirements.ts";
import type { Usage } from "./usage.ts";
import type { VolumePlacement } from "./volumes.ts";

/** A deployment with more tasks than this is placed without looking ahead. */
const MAX_TASKS = 5_000;

/** Equal pieces of room, each on one node. */
export interface Demand {
  requirements: Requirements;
  /** For each piece, the slots that share it, as `slotKey`s. */
  pieces: string[][];
  /** The names of the services of those slots. */
  services: string[];
}

export const slotKey = (serviceName: string, slot: number | string): string => `${serviceName} ${slot}`;

interface Context {
  view: StoreView;
  usage: Usage;
  volumes: VolumePlacement;
}

/** One task that has no node yet, or the growth of one that has. */
interface Missing {
  service: Service;
  slot: number | string;
  requirements: Requirements;
}

/** What these services have yet to reserve. Tasks that share a volume or a namespace need one piece together. */
export function demandsOf(context: Context, services: Service[]): Demand[] {
  const { view, volumes } = context;
  if (services.reduce((sum, service) => sum + slotCount(view, service), 0) > MAX_TASKS) return [];
  if (!services.some((service) => reservesAnything(nextTask(service).group))) return [];
  const together = new Map<string, Missing[]>();
  const demands: Demand[] = [];
  for (const service of services) {
    const isOnOneNode =
      !isPerNode(service) &&
      volumes.isShared(service) &&
      (slotCount(view, service) === 1 || dataVolumes(view, nextTask(service)).length > 0);
    if (!isOnOneNode && !reservesAnything(nextTask(service).group)) continue;
    const missing = missingTasks(context, service);
    if (isOnOneNode) {
      const [first = ""] = volumes
        .colocatedServices(service)
        .map(({ spec }) => spec.name)
        .sort();
      together.set(first, [...(together.get(first) ?? []), ...missing]);
      continue;
    }
    for (const [requirements, alike] of Map.groupBy(missing, (each) => each.requirements))
      demands.push({
        requirements,
        pieces: alike.map((each) => [keyOf(each)]),
        services: [service.spec.name],
      });
  }
  for (const missing of together.values()) if (missing.length > 0) demands.push(onOneNode(context, missing));
  return demands.filter(
    ({ requirements: { amounts, devices, hostPorts } }) =>
      amounts.length + devices.length + hostPorts.length > 0,
  );
}

const keyOf = ({ service, slot }: Missing): string => slotKey(service.spec.name, slot);

function slotCount(view: StoreView, service: Service): number {
  const { mode } = service.spec;
  if (isPerNode(service)) return view.nodes().length;
  if (mode?.$case !== "replicatedJob") return replicasIn(service.spec);
  return Math.min(mode.value.maxConcurrent || 1, mode.value.totalCompletions || 1);
}

function missingTasks(context: Context, service: Service): Missing[] {
  const { view, usage, volumes } = context;
  const serviceId = view.serviceByName(service.spec.name)?.id ?? service.id;
  const template = nextTask(service);
  const requirements = { ...requirementsOf(view, template.group), serviceId };
  const placed = new Map<number | string, TaskRecord>();
  for (const task of view.recordsOfService(serviceId).filter(isLive)) {
    const hasRoom = occupiesNode(task) || usage.reservedNode(task.id) || usage.holds.has(task.id);
    if (hasRoom && task.specVersion >= (placed.get(slotOf(service, task))?.specVersion ?? 0))
      placed.set(slotOf(service, task), task);
  }
  const missing = [...placed].flatMap(([slot, task]): Missing | [] => {
    const growth = occupiesNode(task) && growthOf(task, requirements);
    return growth ? { service, slot, requirements: growth } : [];
  });
  if (isPerNode(service)) {
    for (const node of view.nodes())
      if (!placed.has(node.id) && fitsSpec(template.spec, node))
        missing.push({ service, slot: node.id, requirements: { ...requirements, data: only([node.id]) } });
    return missing;
  }
  const byData = new Map<string | undefined, Requirements>();
  const hasMounts = template.spec.container.mounts.length > 0;
  let count = slotCount(view, service) - placed.size;
  for (let slot = isJob(service) ? 0 : 1; count > 0; slot++) {
    if (placed.has(slot)) continue;
    count--;
    const data = hasMounts ? volumes.nodesFor(Object.assign(template.clone(), { slot }), service) : undefined;
    const own = byData.getOrInsertComputed(data && [...data.ids].join(), () => ({ ...requirements, data }));
    missing.push({ service, slot, requirements: own });
  }
  return missing;
}

const only = (ids: string[]): DataNodes => ({ ids: new Set(ids), text: "" });

/** What the task's successor needs in addition, if it stays on that node. */
function growthOf(task: TaskRecord, next: Requirements): Requirements | undefined {
  const had = reservationOf(task.group).amounts;
  const amounts = next.amounts
    .map((amount) => ({ ...amount, count: amount.count - countOf(had, amount.resource) }))
    .filter(({ count, generic }) => count > 0 && !generic);
  if (amounts.length === 0) return undefined;
  return { ...withAmounts(next, amounts), devices: [], hostPorts: [], data: only([task.nodeId]) };
}

function onOneNode({ usage }: Context, missing: Missing[]): Demand {
  const sizeOf = sizesIn(usage.nodes());
  const all = missing
    .map(({ requirements }) => requirements)
    .sort((a, b) => sizeOf(b.spec)[0] - sizeOf(a.spec)[0]);
  const parts = all.flatMap(({ amounts }) => amounts);
  const amounts = [...Map.groupBy(parts, ({ resource }) => resource).values()].map(([first]) => ({
    ...first!,
    count: countOf(parts, first!.resource),
  }));
  const distinct = [...new Set(all)];
  const suitable = usage
    .nodes()
    .filter((info) => distinct.every((each) => filters.every((f) => !f.stable || f.passes(each, info))));
  const requirements = {
    ...withAmounts(all[0]!, amounts),
    devices: all.flatMap(({ devices }) => devices),
    hostPorts: all.flatMap(({ hostPorts }) => hostPorts),
    data: commonNodes([only(suitable.map(({ node }) => node.id)), ...distinct.map(({ data }) => data)]),
  };
  const services = [...new Set(missing.map(({ service }) => service.spec.name))];
  return { requirements, pieces: [missing.map(keyOf)], services };
}

/** For room that is not one replica of the service. */
function withAmounts(requirements: Requirements, amounts: ResourceAmount[]): Requirements {
  const { reservations } = TaskSpec.fromPartial({
    reservations: { nanoCpus: countOf(amounts, "cpu"), memoryBytes: countOf(amounts, "memory") },
  });
  return {
    ...requirements,
    serviceId: "",
    spec: { ...requirements.spec, reservations },
    amounts,
    maxReplicas: 0,
  };
}
