import { type Millis, maxOf, minOf } from "@creel/shared";
import type { Node, Service, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Operation } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { hostnameOf } from "@creel/shared/node-name";
import { policyOf } from "@creel/shared/policy";
import { joinedServices } from "@creel/shared/stack";
import { ANONYMOUS_LABEL } from "@creel/shared/volume-mounts";
import { volumesOfAllReplicas } from "../../state/feature-state/compose-services.ts";
import { plannedServices } from "../../state/feature-state/planned-services.ts";
import { replicasIn } from "../../state/feature-state/scaling-rule.ts";
import {
  createdOn,
  dataVolumes,
  isOnEachNode,
  Locations,
  locksVolumes,
  newCopy,
  nodePathsOf,
  replacedCopies,
  replacementOf,
  replacementText,
  userName,
} from "../../state/locations/mod.ts";
import {
  acceptsTasks,
  isLive,
  isPerNode,
  occupiesNode,
  type StoreView,
  stackOf,
  type TaskRecord,
} from "../../state/store/mod.ts";
import { DirectoryPlacement } from "./directories.ts";
import { fitsSpec } from "./filters.ts";
import { ownerOf, placesForNewMember } from "./members.ts";
import { isOfReplica, volumesPerNode } from "./own-volumes.ts";
import { commonNodes, type DataNodes } from "./requirements.ts";
import { nodesOfUnreported, nodesWithExternal, toDataNodes } from "./volume-nodes.ts";

/** Clients create a stack's services one by one. The stack counts as complete once none has been created for this long. */
const STACK_PAUSE_MS = 1_500;
const MAX_STACK_WAIT_MS = 30_000;

/** Decides which nodes a task may run on because of its volumes, during one round of the scheduler. */
export class VolumePlacement {
  readonly #view: StoreView;
  /** Volume copies that will be created by the tasks assigned in this round. */
  readonly #claims = new Map<string, VolumeCopy[]>();
  /** `SERVICE_ID NODE_ID` for each member assigned in this round. */
  readonly #members = new Set<string>();
  readonly #colocated = new Map<string, Service[]>();

  readonly #paths: DirectoryPlacement;

  #joining: Service[] | undefined;

  constructor(view: StoreView) {
    this.#view = view;
    this.#paths = new DirectoryPlacement(view);
  }

  /** The nodes that have the task's data, or should get its new volumes; undefined if any node will do. */
  nodesFor(
    task: TaskRecord,
    service: Service | undefined = this.#view.service(task.serviceId),
  ): DataNodes | undefined {
    const isNew = dataVolumes(this.#view, task).some((name) => this.#copiesOf(name).length === 0);
    const ofVolumes = commonNodes([
      service && this.#nodesOfVolumes(task, service),
      isNew && task.nodeId === "" ? nodeOfAnonymousVolumes(this.#view, task) : undefined,
    ]);
    return service ? this.#paths.nodesFor(service, task, ofVolumes) : ofVolumes;
  }

  /** Whether a host directory ties the task to a node, now or once it is assigned. */
  hasNodePaths(task: TaskRecord): boolean {
    const service = this.#view.service(task.serviceId);
    if (!service) return false;
    return (
      nodePathsOf(this.#view, service, task.spec).length > 0 ||
      this.#paths.nodesFor(service, task) !== undefined
    );
  }

  #nodesOfVolumes(task: TaskRecord, service: Service): DataNodes | undefined {
    const names = dataVolumes(this.#view, task);
    if (names.length === 0) {
      const ownsNamespaces =
        this.#namespacePeers(service).length > 0 && joinedServices(task.spec.container).length === 0;
      return ownsNamespaces && !isPerNode(service) ? this.#nodesForNew(service) : undefined;
    }
    const blocker = names.flatMap((name) => this.#blockingOperation(name, service, task) ?? [])[0];
    if (blocker) return { ids: new Set(), text: replacementText(this.#view, blocker) };
    const located = names.flatMap((name) => this.#locate(name, service, task) ?? []);
    return commonNodes(located) ?? (isPerNode(service) ? undefined : this.#nodesForNew(service));
  }

  /**
   * The operation that blocks the task from using the volume. An operation on another member's copy does not block it, since
   * that operation may be waiting for this member to start.
   */
  #blockingOperation(name: string, service: Service, task: TaskRecord): Operation | undefined {
    const operation = replacementOf(this.#view, name);
    if (!operation || !locksVolumes(operation)) return undefined;
    if (!task.spec.members) return operation;
    const copies = this.#copiesOf(name);
    const isOwn = (copy: VolumeCopy) => ownerOf(copy, service) === task.slot;
    const replaced = replacedCopies(operation, copies);
    const isOthers = !replaced.some(isOwn) && (operation.kind === "move" || copies.some(isOwn));
    return isOthers ? undefined : operation;
  }

  /** Whether the task shares namespaces with other services. If so, its node must suit them too. */
  isJoined({ serviceId }: TaskRecord): boolean {
    const service = this.#view.service(serviceId);
    return service !== undefined && this.#namespacePeers(service).length > 0;
  }

  /** The services of the stack that share namespaces with `service`, including those that a deployment has yet to create. */
  #namespacePeers(service: Service): Service[] {
    const stack = stackOf(service);
    if (stack === undefined) return [];
    const joins = ({ spec }: Service) => joinedServices(spec?.task?.container);
    this.#joining ??= this.#view.services().filter((each) => joins(each).length > 0);
    const joining = [...this.#joining, ...plannedBeside(this.#view, service)];
    return [
      ...joining.filter((other) => joins(other).includes(service.spec.name)),
      ...joins(service).flatMap((name) => this.#view.serviceByName(name) ?? []),
    ];
  }

  /** Records that the task will create its missing volumes on this node. */
  claim(task: TaskRecord, nodeId: string): void {
    const service = this.#view.service(task.serviceId);
    if (service) this.#paths.claim(service, task, nodeId);
    if (task.spec.members) this.#members.add(`${task.serviceId} ${nodeId}`);
    for (const name of dataVolumes(this.#view, task)) {
      if (this.#copiesOf(name).some((copy) => copy.nodeId === nodeId)) continue;
      this.#claims.set(name, [...(this.#claims.get(name) ?? []), newCopy(this.#view.node(nodeId)!)]);
    }
  }

  /** Whether other services or replicas share one of the task's volumes. Then its replicas do not get a volume each. */
  isShared(service: Service): boolean {
    return volumesOfAllReplicas(this.#view, service).length > 0 || this.colocatedServices(service).length > 1;
  }

  /** Until when a task with a new volume waits for further services of its stack, which may mount it too. */
  waitsUntil(task: TaskRecord): Millis {
    const service = this.#view.service(task.serviceId);
    const stack = stackOf(service);
    const isNew = (name: string) => this.#copiesOf(name).length === 0;
    if (!service || isPerNode(service) || stack === undefined || !dataVolumes(this.#view, task).some(isNew))
      return 0;
    // no need to wait: the deployment lists the stack's remaining services
    if (plannedServices(this.#view, stack)) return 0;
    const createdAt = (each: Service) => each.meta?.createdAt ?? 0;
    const last = maxOf(this.#view.servicesOfStack(stack).map(createdAt), 0);
    return Math.min(last + STACK_PAUSE_MS, createdAt(service) + MAX_STACK_WAIT_MS);
  }

  #copiesOf(name: string): VolumeCopy[] {
    return [...Locations.of(this.#view).copiesOf(name), ...(this.#claims.get(name) ?? [])];
  }

  /** The nodes where the task finds its data in one volume; undefined if there is no data, or if it may start without. */
  #locate(name: string, service: Service, task: TaskRecord): DataNodes | undefined {
    const view = this.#view;
    const all = this.#copiesOf(name);
    const user = userName(service, task);
    const own = all.filter((copy) => Object.hasOwn(copy.users, user));
    if (isPerNode(service)) {
      const here = all.filter(({ nodeId }) => nodeId === task.nodeId);
      return here.length === 0 ? nodesWithExternal(view, name, service) : toDataNodes(view, name, here);
    }
    if (task.spec.members && !isTemplated(task, name)) return this.#locateForMember(name, service, task);
    if (own.length > 0) return toDataNodes(view, name, own);
    const ofServices = all.filter((copy) => !isOnlyOfGlobals(copy));
    const copies = ofServices.length > 0 ? ofServices : all;
    // Match by name only where the cluster has no record: for user-created volumes, and for additional replicas.
    const isFurtherReplica = replicasIn(service.spec) > 1 && !this.isShared(service);
    const isUnrecorded = (node: Node) =>
      createdOn(node, name) !== undefined && !all.some(({ nodeId }) => nodeId === node.id);
    const named = ofServices.length === 0 || isFurtherReplica ? view.nodes().filter(isUnrecorded) : [];
    const mayCreate =
      isFurtherReplica &&
      named.length === 0 &&
      volumesPerNode(view, service).includes(name) &&
      copies.every((copy) => isOfReplica(view, name, service, copy));
    if (mayCreate && copies.length > 0) return undefined;
    const candidates = [
      ...copies,
      ...(isFurtherReplica ? named : nodesWithOldestVolume(named, name, task)).map(newCopy),
    ];
    if (candidates.length > 0) return toDataNodes(view, name, candidates);
    return task.spec.members ? undefined : nodesOfUnreported(view, name, service);
  }

  /** A member never gets the data of another one. */
  #locateForMember(name: string, service: Service, task: TaskRecord): DataNodes | undefined {
    const view = this.#view;
    const recorded = Locations.of(view).copiesOf(name);
    const own = recorded.filter((copy) => ownerOf(copy, service) === task.slot);
    if (own.length > 0) return toDataNodes(view, name, own);
    const { data, nodes } = placesForNewMember(view, name, { service, task }, recorded);
    const unclaimed = data.filter(({ nodeId }) => !this.#members.has(`${service.id} ${nodeId}`));
    if (unclaimed.length > 0) return toDataNodes(view, name, unclaimed);
    const text = `it needs a node of its own, and volume ${name} has another member's data there`;
    return nodes.length === view.nodes().length
      ? undefined
      : { ids: new Set(nodes.map(({ id }) => id)), text };
  }

  /** For a service whose volumes are all new: the nodes that also suit the services which share volumes with it. */
  #nodesForNew(service: Service): DataNodes | undefined {
    const colocated = this.colocatedServices(service);
    if (colocated.length < 2) return undefined;
    const narrow = (nodes: Node[], test: (node: Node) => boolean) =>
      nodes.some(test) ? nodes.filter(test) : nodes;
    let nodes = this.#view.nodes().filter((node) => acceptsTasks(node) && fitsSpec(service.spec.task, node));
    for (const { source } of colocated.flatMap(({ spec }) => policyOf(spec).data.volumes)) {
      const copies = this.#copiesOf(source);
      nodes = narrow(nodes, (node) =>
        copies.length > 0
          ? copies.some(({ nodeId }) => nodeId === node.id)
          : createdOn(node, source) !== undefined,
      );
    }
    for (const other of colocated) {
      if (other === service || this.#namespacePeers(other).length === 0) continue;
      const tasks = this.#view
        .recordsOfService(other.id)
        .filter((task) => isLive(task) && occupiesNode(task));
      nodes = narrow(nodes, (node) => tasks.some(({ nodeId }) => nodeId === node.id));
    }
    for (const tied of colocated.flatMap((each) => this.#paths.recordedByStack(each) ?? []))
      nodes = narrow(nodes, ({ id }) => tied.ids.has(id));
    for (const { spec } of colocated) nodes = narrow(nodes, (node) => fitsSpec(spec.task, node));
    if (nodes.length === 0) return undefined;
    const others = colocated.filter((each) => each !== service).map(({ spec }) => spec.name);
    return {
      ids: new Set(nodes.map(({ id }) => id)),
      text: `it must run on the same node as ${others.join(", ")} to share volumes`,
    };
  }

  /** The service and all services that share volumes or namespaces with it, transitively. */
  colocatedServices(service: Service): Service[] {
    return this.#colocated.getOrInsertComputed(service.id, () => {
      // keyed by name, since a service may appear with both its current and its planned spec
      const byName = new Map([[service.spec.name, service]]);
      const planned = plannedBeside(this.#view, service);
      const sharing = ({ source }: { source: string }) => [
        ...planned.filter(({ spec }) => policyOf(spec).data.volumes.some((mount) => mount.source === source)),
        ...Locations.of(this.#view).servicesOf(source),
      ];
      for (const each of byName.values())
        for (const other of [
          ...policyOf(each.spec).data.volumes.flatMap(sharing),
          ...this.#namespacePeers(each),
        ])
          if (!isPerNode(other) && !byName.has(other.spec.name)) byName.set(other.spec.name, other);
      return [...byName.values()];
    });
  }
}

/**
 * Among the suitable nodes with a volume of this name, those where it was created first. A newer volume is usually empty,
 * created by a command run on the wrong node.
 */
function nodesWithOldestVolume(nodes: Node[], name: string, task: TaskRecord): Node[] {
  const suitable = nodes.filter((node) => fitsSpec(task.spec, node));
  const first = minOf(suitable.map((node) => createdOn(node, name)!));
  return suitable.length === 0 ? nodes : suitable.filter((node) => createdOn(node, name) === first);
}

/** The node on which a task can take over the anonymous volumes of the previous one of its slot; undefined if there is none. */
function nodeOfAnonymousVolumes(view: StoreView, task: TaskRecord): DataNodes | undefined {
  const isNamed = ({ spec }: TaskRecord) =>
    spec.container?.mounts.some(({ volumeLabels }) => ANONYMOUS_LABEL in volumeLabels);
  if (!isNamed(task)) return undefined;
  const previous = view
    .recordsOfService(task.serviceId)
    .filter(({ slot, containerId }) => slot === task.slot && containerId !== "")
    .sort((a, b) => a.createdAt - b.createdAt)
    .at(-1);
  const node = previous && !isNamed(previous) ? view.node(previous.nodeId) : undefined;
  return node && acceptsTasks(node) && fitsSpec(task.spec, node)
    ? { ids: new Set([node.id]), text: `its anonymous volumes are on ${hostnameOf(node)}` }
    : undefined;
}

/** The stack's other services that a deployment has yet to create or update. */
function plannedBeside(view: StoreView, service: Service): Service[] {
  return plannedServices(view, stackOf(service))?.filter(({ spec }) => spec.name !== service.spec.name) ?? [];
}

/** Whether the volume's name comes from a template, which makes the volume exclusive to the task. */
function isTemplated({ spec }: TaskRecord, name: string): boolean {
  return !spec.container.mounts.some(({ source }) => source === name);
}

function isOnlyOfGlobals({ users }: VolumeCopy): boolean {
  const names = Object.keys(users);
  return names.length > 0 && names.every(isOnEachNode);
}
