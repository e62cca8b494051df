// As in Swarm, the replicas of a service that `creel up` has not deployed have a volume of their own on each node.
import type { Service, ServiceSpec, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { isTemplate, policyOf } from "@creel/shared/policy";
import { isComposeService } from "../../state/feature-state/compose-services.ts";
import { replicasIn } from "../../state/feature-state/scaling-rule.ts";
import { isExternal, Locations, serviceNameOf, stateOf, userName } from "../../state/locations/mod.ts";
import { isLive, occupiesNode, type StoreView, type TaskRecord } from "../../state/store/mod.ts";

/** The volumes that a new replica may create on another node. An empty one is of no use to a reader, nor to other services. */
export function volumesPerNode(view: StoreView, service: Service): string[] {
  const { spec } = service;
  if (replicasIn(spec) < 2 || spec.task.members || isComposeService(view, service)) return [];
  const isOnlyOwn = (name: string): boolean =>
    Locations.of(view)
      .servicesOf(name)
      .every((other) => other.spec.name === spec.name);
  return writtenVolumes(spec).filter((name) => isOnlyOwn(name) && !isExternal(view, name, service));
}

function writtenVolumes(spec: ServiceSpec): string[] {
  const written = policyOf(spec).data.volumes.filter(
    ({ source, readOnly }) => !readOnly && !isTemplate(source),
  );
  return [...new Set(written.map(({ source }) => source))];
}

/** Whether the copy belongs to a replica of the service. Data that belongs to none has to get a task first. */
export function isOfReplica(view: StoreView, name: string, service: Service, copy: VolumeCopy): boolean {
  const isUser = (user: string): boolean =>
    serviceNameOf(user) === service.spec.name &&
    Number(user.slice(service.spec.name.length + 1)) <= replicasIn(service.spec);
  const isHere = (task: TaskRecord): boolean =>
    task.serviceId === service.id && task.nodeId === copy.nodeId && isLive(task) && occupiesNode(task);
  return Object.keys(copy.users).some(isUser) || Locations.of(view).tasksOf(name).some(isHere);
}

/**
 * For each written volume, the slots on its oldest copy. That copy has what was written before the service
 * was scaled up.
 */
export function slotsOnOldestCopies(view: StoreView, service: Service, tasks: TaskRecord[]): Set<number>[] {
  if (isComposeService(view, service)) return [];
  return writtenVolumes(service.spec).flatMap((name) => {
    const copies = Locations.of(view)
      .copiesOf(name)
      .filter((copy) => copy.settled && stateOf(view, name, copy) === "present")
      .sort((a, b) => a.createdAt - b.createdAt);
    const oldest = copies.filter(({ createdAt }) => createdAt === copies[0]?.createdAt);
    const isOnOldest = (task: TaskRecord): boolean =>
      oldest.some(({ users }) => Object.hasOwn(users, userName(service, task)));
    return [new Set(tasks.filter(isOnOldest).map(({ slot }) => slot))];
  });
}
