import { isDeepStrictEqual } from "node:util";
import { append, type Millis } from "@creel/shared";
import type {
  Action,
  AllocateNetwork,
  AttachmentAddress,
  TaskAllocation,
  TaskAssignment,
} from "@creel/shared/gen/cluster/v1/actions.ts";
import {
  type Network,
  type NodeAttachment,
  type Service,
  type TaskAttachment,
  TaskState,
  type VirtualIp,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { canEncrypt, encryptionSupportProblem } from "@creel/shared/network-encryption";
import { subnetsOf, toAllocate } from "@creel/shared/overlay-addresses";
import { factsIn } from "@creel/shared/service-facts";
import {
  type ChangeSet,
  formatIp,
  inBatches,
  isIngress,
  isWanted,
  parseIp,
  type StoreView,
  type TaskRecord,
} from "../../../state/store/mod.ts";
import { changedServices } from "../changed-services.ts";
import { keptAddress, RemovedTasks } from "../kept-addresses.ts";
import type { Loop } from "../loop.ts";
import { addressOwner } from "./address-owner.ts";
import { AddressPools, isNearlyFull } from "./address-pools.ts";
import { allocateNetworks, encryptNetworks, mayGrow, secondSubnetFor } from "./networks.ts";
import { PortPool } from "./ports.ts";

/**
 * Allocates VNIs and subnets of networks, virtual IPs and published ports of services, and addresses of nodes and
 * tasks.
 */
export function allocator(): Loop {
  const pool = new AddressPools();
  const removed = new RemovedTasks();
  return (view, changed, { now }) => {
    pool.sync(view, changed);
    removed.sync(changed);
    return { actions: new AllocationRound(view, pool, removed, now).run(changed) };
  };
}

/** One round of allocation; each step sees what the previous ones have allocated. */
class AllocationRound {
  private readonly view: StoreView;
  private readonly pool: AddressPools;
  private readonly removed: RemovedTasks;
  private readonly now: Millis;
  private readonly ports: PortPool;
  /** Networks that have a subnet, including this round's allocations. */
  private readonly networks = new Map<string, Network>();
  /** The networks that were nearly full in this round, with the second subnet if one was found. */
  private readonly grown = new Map<string, AllocateNetwork | undefined>();
  private readonly ingress: string | undefined;

  constructor(view: StoreView, pool: AddressPools, removed: RemovedTasks, now: Millis) {
    this.removed = removed;
    this.now = now;
    this.view = view;
    this.pool = pool;
    this.ports = new PortPool(view);
    this.ingress = view.ingressNetwork()?.id;
    for (const network of view.networks()) if (network.subnet !== "") this.networks.set(network.id, network);
  }

  run(changed: ChangeSet): Action[] {
    const networks = allocateNetworks(this.view);
    for (const network of networks) this.addSubnet(network);
    const actions: Action[] = [];
    if (networks.length > 0 || changed.cluster || changed.full || changed.nodes.size > 0) {
      for (const value of encryptNetworks(this.view))
        actions.push({ kind: { $case: "allocateNetwork", value } });
      append(actions, [...this.nodes(), ...this.attachments()]);
    }

    const newTasks = this.view.recordsInState(TaskState.TASK_STATE_NEW).filter(isWanted);
    const serviceIds = changedServices(this.view, changed);
    if (networks.length > 0) for (const { id } of this.view.services()) serviceIds.add(id);
    for (const task of newTasks) serviceIds.add(task.serviceId);
    const failures = new Map<string, string>();
    for (const id of serviceIds) {
      const service = this.view.service(id);
      if (!service) continue;
      const result = this.service(service);
      if (typeof result === "string") failures.set(id, result);
      else if (result) actions.push(result);
    }
    append(actions, this.tasks(newTasks, failures));
    // subnets come before the addresses in them
    const subnets = [...networks, ...this.grown.values()].flatMap((value): Action[] =>
      value ? [{ kind: { $case: "allocateNetwork", value } }] : [],
    );
    return subnets.concat(this.pool.held.reuses(), actions);
  }

  private addSubnet({ networkId, vni, subnet, gateway }: AllocateNetwork) {
    const network = this.view.network(networkId);
    if (network) this.networks.set(networkId, { ...network, vni, subnet, gateway });
    const auxiliary = network?.spec?.auxAddresses ?? {};
    for (const address of [gateway, ...Object.values(auxiliary)]) this.pool.reserve(networkId, address);
  }

  private nodes(): Action[] {
    const id = this.ingress;
    if (id === undefined || !this.networks.has(id)) return [];
    const actions: Action[] = [];
    for (const node of this.view.nodes()) {
      if (node.addresses[id]) continue;
      const address = this.take(id);
      if (address === undefined) break;
      const addresses = { ...node.addresses, [id]: address };
      actions.push({ kind: { $case: "allocateNode", value: { nodeId: node.id, addresses } } });
    }
    return actions;
  }

  /** Addresses for containers that are not tasks; failed allocations are retried. */
  private attachments(): Action[] {
    const actions: Action[] = [];
    for (const node of this.view.nodes()) {
      const { id: nodeId, attachments } = node;
      const addresses: AttachmentAddress[] = [];
      for (const wanted of attachments) {
        if (wanted.address !== "") continue;
        const encrypted = this.view.network(wanted.networkId)?.encrypted ?? false;
        const { address, err } =
          encrypted && !canEncrypt(node)
            ? { address: "", err: `the network is encrypted, and ${encryptionSupportProblem([node])}` }
            : this.allocateAddress(wanted);
        if (address !== "" || err !== wanted.err) addresses.push({ id: wanted.id, address, err });
      }
      if (addresses.length > 0)
        actions.push({ kind: { $case: "allocateAttachments", value: { nodeId, addresses } } });
    }
    return actions;
  }

  private allocateAddress({ networkId, requestedAddress }: NodeAttachment): { address: string; err: string } {
    if (requestedAddress === "") {
      const address = this.take(networkId);
      return address === undefined ? { address: "", err: this.noAddress(networkId) } : { address, err: "" };
    }
    const network = this.networks.get(networkId);
    if (network && this.pool.claim(network, requestedAddress)) return { address: requestedAddress, err: "" };
    const owner = addressOwner(this.view, networkId, requestedAddress);
    const why = owner
      ? `is in use: ${owner} has it`
      : `is in use, or not in the subnet of the network (${network?.subnet ?? ""})`;
    return { address: "", err: `address ${requestedAddress} ${why}` };
  }

  /** Allocates what the service still needs; returns the reason if that is not possible. */
  private service(service: Service): Action | string | undefined {
    const virtualIps: VirtualIp[] = [];
    const withVip = service.spec?.endpoint?.mode === "dnsrr" ? [] : this.networksOf(service);
    for (const networkId of new Set(withVip.map((each) => each.networkId))) {
      const previous = service.virtualIps.find((v) => v.networkId === networkId)?.address;
      const address = previous ?? this.requested(service, networkId) ?? this.take(networkId, service.id);
      if (address === undefined) return this.noAddress(networkId);
      virtualIps.push({ networkId, address });
    }
    const ports = this.ports.portsOf(service);
    if (!ports) return "no free port is left to publish (30000-32767)";
    if (isDeepStrictEqual(virtualIps, service.virtualIps) && isDeepStrictEqual(ports, service.ports))
      return undefined;
    return { kind: { $case: "allocateService", value: { serviceId: service.id, virtualIps, ports } } };
  }

  /** The address that the service requests on the network, if it is free or reserved for the service as an auxiliary address. */
  private requested({ spec }: Service, networkId: string): string | undefined {
    const network = this.networks.get(networkId);
    if (!network) return undefined;
    const reserved = network.spec?.auxAddresses[spec.name];
    const addresses = factsIn(spec.labels).addresses.map((address) => toAllocate(network, address));
    const isUnused = (address: string) =>
      addressOwner(this.view, networkId, address, spec.name) === undefined;
    return addresses.find((address) =>
      address === reserved ? isUnused(address) : this.pool.claim(network, address),
    );
  }

  private tasks(newTasks: TaskRecord[], failures: Map<string, string>): Action[] {
    const ready: TaskAllocation[] = [];
    const failed: TaskAssignment[] = [];
    for (const task of newTasks) {
      const service = this.view.service(task.serviceId);
      if (!service) continue;
      const result = failures.get(service.id) ?? this.attach(service, task);
      if (typeof result !== "string") ready.push({ taskId: task.id, attachments: result });
      else if (result !== task.err)
        failed.push({ taskId: task.id, nodeId: "", err: result, genericResources: [] });
    }
    return [
      ...inBatches(ready).map((tasks): Action => ({ kind: { $case: "allocateTasks", value: { tasks } } })),
      ...inBatches(failed).map((tasks): Action => ({ kind: { $case: "assignTasks", value: { tasks } } })),
    ];
  }

  private attach(service: Service, task: TaskRecord): TaskAttachment[] | string {
    const attachments: TaskAttachment[] = [];
    for (const { networkId, aliases } of this.networksOf(service, task.spec)) {
      const address = this.keep(service, task, networkId) ?? this.take(networkId, service.id);
      if (address === undefined) return this.noAddress(networkId);
      attachments.push({ networkId, address, aliases });
    }
    return attachments;
  }

  /** Takes the address of the task's predecessor. No name resolves to one on the ingress network. */
  private keep(service: Service, task: TaskRecord, networkId: string): string | undefined {
    const network = this.networks.get(networkId);
    if (!network || networkId === this.ingress) return undefined;
    const kept = keptAddress(this.view, service, task, networkId, this.now, this.removed);
    if (
      !kept ||
      (this.pool.held.wasAnothers(networkId, parseIp(kept.address) ?? 0, service.id) && kept.holders === 0)
    )
      return undefined;
    return this.pool.claim(network, kept.address, kept.holders) ? kept.address : undefined;
  }

  /** The networks of a task spec, and the ingress network if the service publishes a port there. */
  private networksOf(service: Service, { networks } = service.spec.task): Omit<TaskAttachment, "address">[] {
    const all = networks.map(({ target, aliases }) => ({ networkId: target, aliases }));
    if (this.ingress !== undefined && service.spec.endpoint?.ports.some(isIngress))
      all.push({ networkId: this.ingress, aliases: [] });
    return all;
  }

  private take(networkId: string, serviceId?: string): string | undefined {
    const network = this.networks.get(networkId);
    const address = network && this.pool.take(this.grow(network), serviceId);
    return address === undefined ? undefined : formatIp(address);
  }

  /** Gives the network a second subnet if it is nearly full and can have one. */
  private grow(network: Network): Network {
    const { id: networkId, vni, subnet, gateway } = network;
    if (!mayGrow(network) || this.grown.has(networkId) || !isNearlyFull(this.pool.usage(network)))
      return network;
    const all = this.view.networks().map((each) => this.networks.get(each.id) ?? each);
    const secondSubnet = secondSubnetFor(network, all, this.view);
    const action = { networkId, vni, subnet, gateway, encrypted: false, secondSubnet };
    this.grown.set(networkId, secondSubnet ? action : undefined);
    const grown = { ...network, secondSubnet };
    this.networks.set(networkId, grown);
    return grown;
  }

  private noAddress(networkId: string): string {
    const network = this.view.network(networkId);
    if (!network) return `network ${networkId} not found`;
    const allocated = this.networks.get(networkId);
    const name = network.spec?.name ?? networkId;
    return allocated
      ? `no address is left on network ${name} (${subnetsOf(allocated).join(", ")})`
      : `no subnet is left for network ${name}`;
  }
}
