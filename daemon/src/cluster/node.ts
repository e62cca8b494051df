import type {
  AddressRequest,
  ClusterBackend,
  ClusterView,
  DistributeImageRequest,
  ImageDistributionProgress,
  InitRequest,
  JoinRequest,
  LocalNodeState,
  NodeImages,
  RestoreRequest,
} from "@creel/api";
import type { ClusterEvent, Manager, ManagerStatus, Served } from "@creel/manager";
import { joinCluster, newCluster, recertify, restoreCluster } from "@creel/manager";
import { CreelError, isCreelError, messageOf, messageWithHint, type Timer } from "@creel/shared";
import type { Audit } from "@creel/shared/api/users";
import { Availability, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { AuditRequest } from "@creel/shared/gen/cluster/v1/users.ts";
import type { Identity } from "@creel/shared/tls";
import { readAllNodes } from "../audit/nodes.ts";
import {
  answersAs,
  followedAddresses,
  isSameMachine,
  lostAddress,
  managerMoved,
  movedTo,
  requestInstead,
  withHeldAddresses,
} from "./address-changes.ts";
import {
  hostOf,
  managerAddress,
  type NodeAddresses,
  type RequestedAddresses,
  resolveAddresses,
} from "./addresses.ts";
import { decodeBackup } from "./backup-file.ts";
import { removeClusterResources } from "./cleanup.ts";
import type { NodeDependencies } from "./dependencies.ts";
import { findOnThisNode } from "./image-exchange.ts";
import { leaveGroup, leaveWarning } from "./leave.ts";
import { Member, type StartMode } from "./member.ts";
import { MembershipFiles, type MembershipState, type StoredIdentity } from "./membership-files.ts";
import { isLocal } from "./own-addresses.ts";
import { clusterBackup } from "./volume-steps.ts";

const DATA_PATH_PORT = 4789;
/** For a new member to get a session with the leader. */
const CONNECT_TIMEOUT_MS = 20_000;
const RECONNECT_TIMEOUT_MS = 3_000;
const RESTART_MS = 5_000;
/** How often the machine is checked for another address. */
const ADDRESS_CHECK_MS = 5_000;
const AVAILABILITIES = {
  active: Availability.AVAILABILITY_ACTIVE,
  pause: Availability.AVAILABILITY_PAUSE,
  drain: Availability.AVAILABILITY_DRAIN,
};

/**
 * This node's membership in a cluster, which survives restarts of the daemon. The node is in one of these states:
 *
 * - `inactive`: not part of a cluster. `init`, `join` and `restore` lead to `pending`.
 * - `pending`: the membership is starting. It becomes `active`, or `inactive` again if `init` or `join` fails.
 * - `active`: worker and manager are running. `leave` leads to `inactive`, as in all other states.
 * - `error`: an existing membership could not start. It is retried every few seconds, in state `pending`.
 * - `locked`: the manager's keys are encrypted. `unlock` leads to `pending`.
 */
export class ClusterNode implements ClusterBackend {
  readonly #dependencies: NodeDependencies;
  readonly #files: MembershipFiles;
  readonly #listeners = new Set<(event: ClusterEvent) => void>();
  #member: Member | undefined;
  #state: LocalNodeState = "inactive";
  #error = "";
  #stopped = false;
  #retry: Timer | undefined;
  #addressCheck: Timer | undefined;
  #unsubscribeEvents: () => void = () => {};
  /** The latest transition, after which the next one starts. */
  #transition: Promise<unknown> | undefined;

  constructor(dependencies: NodeDependencies, dataRoot: string) {
    this.#dependencies = dependencies;
    this.#files = new MembershipFiles(dataRoot);
  }

  /** Starts the membership stored on disk, if there is one, in the background. */
  resume(): void {
    this.#watchAddress();
    if (!this.#files.read()) return;
    this.#state = "pending";
    void this.#runTransition(async () => {
      const stored = this.#files.read();
      if (!stored || this.#stopped) return;
      if (stored.sealed) {
        this.#state = "locked";
        this.#dependencies.logger.warn("this manager is locked: unlock it with 'docker swarm unlock'");
        return;
      }
      await this.#restart({ state: stored.state, ...stored.open("") }, {});
    });
  }

  /** Starts an existing membership; retries if that fails. */
  async #restart(found: StoredIdentity & { state: MembershipState }, mode: StartMode): Promise<void> {
    const addresses = withHeldAddresses(found.state.addresses);
    const stored = { ...found, state: { ...found.state, addresses } };
    if (addresses !== found.state.addresses) this.#saveAddresses(stored.state);
    try {
      await this.#startMember({ ...stored, state: (await this.#followed(stored)) ?? stored.state }, mode);
      this.#state = "active";
    } catch (error) {
      this.#state = "error";
      this.#error = messageWithHint(error);
      if (isCreelError(error, "data_format_newer")) return this.#dependencies.onFatal(error);
      this.#dependencies.logger.error(
        { error: this.#error },
        "could not start this node's cluster membership; retrying",
      );
      // it may have failed or stopped by itself, and is not used again
      await this.#member?.stop().catch(() => {});
      this.#retry = this.#dependencies.clock.after(RESTART_MS, () => {
        if (this.#state !== "error") return;
        this.#state = "pending";
        void this.#runTransition(() => this.#restart(this.#member?.storedMembership() ?? stored, mode));
      });
    }
  }

  /** The membership at the machine's new address, stored; undefined if there is none, or this may be a copy of a manager. */
  async #followed({
    state,
    identity,
  }: StoredIdentity & { state: MembershipState }): Promise<MembershipState | undefined> {
    const addresses = followedAddresses(state.addresses);
    if (!addresses) return undefined;
    const { logger } = this.#dependencies;
    // a manager that runs at its address while it changes is no copy
    const mayBeCopy =
      identity.role === NodeRole.NODE_ROLE_MANAGER && !(this.manager && this.#member?.startedAtItsAddress);
    if (mayBeCopy && (!isSameMachine(addresses) || (await answersAs(identity, state.addresses.advertise))))
      return undefined;
    logger.warn(
      { from: state.addresses.advertise, to: addresses.advertise },
      "this node follows its machine's address",
    );
    const moved = movedTo(state, addresses);
    this.#saveAddresses(moved);
    return moved;
  }

  #saveAddresses(state: MembershipState): void {
    try {
      this.#files.writeState(state);
    } catch (error) {
      // the next start finds the address again
      this.#dependencies.logger.warn({ error: messageOf(error) }, "could not save this node's address");
    }
  }

  #watchAddress(): void {
    const { clock, logger } = this.#dependencies;
    const check = async (): Promise<void> => {
      const stored = this.#state === "active" ? this.#member?.storedMembership() : undefined;
      const state = stored && (await this.#followed(stored));
      if (state && !this.#stopped) await this.#startAgain({ ...stored, state }, {});
    };
    this.#addressCheck = clock.after(ADDRESS_CHECK_MS, async () => {
      await this.#runTransition(check).catch((error: unknown) =>
        logger.warn({ error: messageOf(error) }, "could not check this node's address"),
      );
      if (!this.#stopped) this.#watchAddress();
    });
  }

  /** Replaces the running membership. Containers go on. */
  async #startAgain(stored: StoredIdentity & { state: MembershipState }, mode: StartMode): Promise<void> {
    this.#retry?.cancel();
    this.#state = "pending";
    // it may have failed before; the start reports what is still wrong
    await this.#member?.stop().catch(() => {});
    await this.#restart(stored, mode);
  }

  setAddress({
    advertiseAddr,
    dataPathAddr,
    remoteAddrs,
  }: AddressRequest): ReturnType<ClusterBackend["setAddress"]> {
    return this.#runTransition(async () => {
      if (this.#state === "locked") throw new CreelError("swarm_locked");
      const stored = this.#member?.storedMembership();
      if (!stored) throw new CreelError("not_in_swarm");
      const before = stored.state.addresses;
      const managers = [...new Set([...remoteAddrs.map(managerAddress), ...stored.state.managers])];
      const addresses =
        advertiseAddr === "" && dataPathAddr === ""
          ? before
          : await this.#resolveAddresses(requestInstead(before, advertiseAddr, dataPathAddr));
      const isManager = stored.identity.role === NodeRole.NODE_ROLE_MANAGER;
      if (isManager && lostAddress(before) && (await answersAs(stored.identity, before.advertise)))
        throw new CreelError("node_copied", { id: stored.identity.nodeId, addr: hostOf(before.advertise) });
      const state = movedTo({ ...stored.state, managers }, addresses);
      this.#files.writeState(state);
      await this.#startAgain({ ...stored, state }, {});
      if (this.#error !== "") throw new CreelError("membership_failed", { message: this.#error });
      await this.#member?.waitConnected(CONNECT_TIMEOUT_MS);
      const addr = hostOf(addresses.advertise);
      return { addr, isLocal: isLocal(addr) };
    });
  }

  /** Stops worker and manager; the stored membership remains. */
  async stop(): Promise<void> {
    this.#stopped = true;
    this.#addressCheck?.cancel();
    this.#retry?.cancel();
    await this.#member?.stop();
  }

  localState(): LocalNodeState {
    return this.#state;
  }

  nodeId(): string {
    return this.#member?.identity.current().nodeId ?? "";
  }

  /** Empty while inactive. */
  clusterId(): string {
    return this.#member?.identity.current().clusterId ?? "";
  }

  nodeAddr(): string {
    return hostOf(this.#member?.state.addresses.advertise ?? "");
  }

  error(): string {
    return this.#error || (this.#member?.error ?? "");
  }

  /** For `docker info`. */
  warnings(): string[] {
    return (this.#member?.warnings() ?? []).map((text) => `WARNING: ${text}`);
  }

  isManager(): boolean {
    return this.#member?.manager !== undefined;
  }

  remoteManagers(): { nodeId: string; addr: string }[] {
    const manager = this.#member?.manager;
    if (manager) return manager.managers();
    return (this.#member?.state.managers ?? []).map((addr) => ({ nodeId: "", addr }));
  }

  init(request: InitRequest): Promise<string> {
    return this.#runTransition(async () => {
      if (request.forceNewCluster && this.#state !== "inactive") return await this.#forceNewCluster(request);
      this.#requireInactive();
      const { clock, random } = this.#dependencies;
      const addresses = await this.#resolveAddresses(request);
      const create = await newCluster(
        {
          spec: request.spec,
          defaultAddrPool: request.defaultAddrPool,
          subnetSize: request.subnetSize,
          dataPathPort: request.dataPathPort,
          availability: AVAILABILITIES[request.availability],
        },
        { clock, random },
      );
      const state = {
        addresses,
        dataPathPort: request.dataPathPort || DATA_PATH_PORT,
        managers: [addresses.advertise],
      };
      await this.#createMembership(state, create.identity, { create });
      return create.identity.nodeId;
    });
  }

  join(request: JoinRequest): Promise<void> {
    return this.#runTransition(async () => {
      if (this.#member?.certificateExpired) return await this.#rejoin(this.#member, request);
      this.#requireInactive();
      const remoteAddrs = request.remoteAddrs.map(managerAddress);
      const addresses = await this.#resolveAddresses(request);
      const { identity, dataPathPort } = await joinCluster({
        remoteAddrs,
        token: request.token,
        availability: AVAILABILITIES[request.availability],
      });
      const state = {
        addresses,
        dataPathPort: dataPathPort || DATA_PATH_PORT,
        managers: remoteAddrs,
      };
      await this.#createMembership(state, identity, { join: remoteAddrs });
    });
  }

  leave(force: boolean): Promise<void> {
    return this.#runTransition(async () => {
      if (this.#state === "inactive") throw new CreelError("not_in_swarm");
      if (this.#state === "locked" && !force) throw new CreelError("locked_leave");
      const manager = this.#member?.manager;
      if (manager && !force) throw new CreelError("last_manager", { detail: leaveWarning(manager) });
      if (manager) await leaveGroup(manager, this.#dependencies);
      // If it was the leader, it needs a session with its successor to report that it leaves.
      if (manager) await this.#member?.waitConnected(RECONNECT_TIMEOUT_MS).catch(() => {});
      await this.#member?.leave();
      this.#reset();
      await this.#dependencies.proxy.leave();
      await removeClusterResources(this.#dependencies.engine, this.#dependencies.logger);
      this.#files.clear();
    });
  }

  unlock(key: string): Promise<void> {
    return this.#runTransition(async () => {
      if (this.#state === "inactive") throw new CreelError("not_in_swarm");
      const stored = this.#state === "locked" ? this.#files.read() : undefined;
      if (!stored) throw new CreelError("swarm_not_locked");
      const identity = stored.open(key.trim());
      this.#state = "pending";
      await this.#restart({ state: stored.state, ...identity }, {});
    });
  }

  async backup(): Promise<Uint8Array> {
    return await clusterBackup(await this.requireManager(), this.#dependencies.clock.now());
  }

  async view(options: { linearizable?: boolean } = {}): Promise<ClusterView> {
    const manager = await this.requireManager();
    return options.linearizable ? manager.linearizableView() : manager.view();
  }

  readonly control: ClusterBackend["control"] = async (request) =>
    (await this.requireManager()).control(request);

  async feature<K extends keyof Served>(name: K): Promise<Served[K]> {
    return (await this.requireManager()).features[name];
  }

  restore(request: RestoreRequest): Promise<string> {
    return this.#runTransition(async () => {
      this.#requireInactive();
      const { nodeId, state } = decodeBackup(request.backup, request.unlockKey.trim(), request.password);
      const addresses = await this.#resolveAddresses(request);
      const restore = await restoreCluster(
        state,
        { addr: addresses.advertise, nodeId, rehearsal: request.rehearsal },
        this.#dependencies,
      );
      const { dataPathPort } = restore.cluster;
      await this.#createMembership(
        { addresses, dataPathPort, managers: [addresses.advertise] },
        restore.identity,
        { restore },
      );
      return restore.identity.nodeId;
    });
  }

  managerStatus(nodeId: string): ManagerStatus | undefined {
    return this.#member?.manager?.managerStatus(nodeId);
  }

  stuck(serviceId: string): string {
    return this.#member?.manager?.stuck(serviceId) ?? "";
  }

  findImages(ref: string): Promise<NodeImages> {
    const member = this.#member;
    return member?.manager
      ? member.images.findOnAllNodes(member.manager, ref)
      : findOnThisNode(this.#dependencies, ref);
  }

  async *distributeImage(
    request: DistributeImageRequest,
    signal: AbortSignal,
  ): AsyncGenerator<ImageDistributionProgress> {
    const manager = await this.requireManager();
    yield* this.#member!.images.distributeImage(manager, request, signal);
  }

  /** On a manager the audit log of all nodes, otherwise that of this one. */
  async readAudit(request: AuditRequest): Promise<Audit> {
    const [member, log] = [this.#member, this.#dependencies.auditLog];
    if (member?.manager) return await readAllNodes(member.manager, member.identity, log, request);
    return { Entries: await log.read(request), Warnings: [] };
  }

  /** This node's manager; undefined if the node is not a manager. */
  get manager(): Manager | undefined {
    return this.#member?.manager;
  }

  async attachNetwork(network: string, address: string): Promise<{ address: string; release(): void }> {
    if (this.#state === "pending") await this.#transition;
    if (!this.#member) throw new CreelError("not_in_swarm");
    return await this.#member.attach(network, address);
  }

  onEvent(listener: (event: ClusterEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async requireManager(): Promise<Manager> {
    if (this.#state === "pending") await this.#transition;
    const manager = this.#member?.manager;
    if (manager) return manager;
    if (this.#state === "locked") throw new CreelError("swarm_locked");
    if (this.#member?.isHeldBack) throw managerMoved(this.#member.state.addresses);
    if (this.#state === "error") throw new CreelError("membership_failed", { message: this.#error });
    throw new CreelError(this.#state === "inactive" ? "not_a_manager" : "worker_not_manager");
  }

  /** Replaces a cluster that has lost its quorum by one with this manager only, which keeps the cluster's state. */
  async #forceNewCluster(request: InitRequest): Promise<string> {
    if (this.#state === "locked") throw new CreelError("swarm_locked");
    const member = this.#member;
    if (!member) throw new CreelError("stopped", { what: "this node's cluster membership" });
    const stored = member.storedMembership();
    if (stored.identity.role !== NodeRole.NODE_ROLE_MANAGER) throw new CreelError("worker_not_manager");
    const current = stored.state.addresses;
    const addresses = await this.#resolveAddresses({
      listenAddr: request.listenAddr || current.listen,
      advertiseAddr: request.advertiseAddr || current.advertise,
      dataPathAddr: request.dataPathAddr || current.dataPath,
      followAddress: request.advertiseAddr === "" && (current.held?.every(({ follows }) => follows) ?? false),
    });
    const state = { ...stored.state, addresses, managers: [addresses.advertise] };
    this.#retry?.cancel();
    this.#state = "pending";
    // it may have failed or stopped by itself, and is not used again
    await member.stop().catch(() => {});
    this.#files.writeState(state);
    await this.#restart({ ...stored, state }, { forceNewCluster: true });
    if (this.#error !== "") throw new CreelError("internal", { message: this.#error });
    return stored.identity.nodeId;
  }

  /** Starts the membership again with a new certificate, and with the managers of the request. */
  async #rejoin(member: Member, { remoteAddrs, token }: JoinRequest): Promise<void> {
    const stored = member.storedMembership();
    const managers = remoteAddrs.map(managerAddress);
    const identity = await recertify(stored.identity, managers, token);
    const renewed = { ...stored, identity, state: { ...stored.state, managers } };
    this.#files.writeIdentity(renewed);
    this.#files.writeState(renewed.state);
    await this.#startAgain(renewed, {});
    await this.#member?.waitConnected(CONNECT_TIMEOUT_MS);
  }

  #requireInactive(): void {
    if (this.#state !== "inactive") throw new CreelError("already_in_swarm");
  }

  /** Runs transitions one at a time. */
  #runTransition<T>(work: () => Promise<T>): Promise<T> {
    const previous = this.#transition ?? Promise.resolve();
    const done = previous.then(work, work);
    const settled = done.then(
      () => {},
      // the caller gets the error from `done`
      () => {},
    );
    this.#transition = settled;
    return done;
  }

  async #resolveAddresses(requested: RequestedAddresses): Promise<NodeAddresses> {
    const { networks } = await this.#dependencies.engine.networks.list({});
    return resolveAddresses(requested, new Set(networks.map(({ gateway }) => gateway)));
  }

  /** Starts a new membership and stores it; removes all of it if that fails. */
  async #createMembership(state: MembershipState, identity: Identity, mode: StartMode): Promise<void> {
    const keys = {
      identity,
      raftKey: this.#dependencies.random.bytes(32),
      unlockKey: (mode.create ?? mode.restore)?.cluster.unlockKey ?? "",
    };
    this.#state = "pending";
    // what an attempt left that was interrupted by a crash
    this.#files.clear();
    try {
      this.#files.writeIdentity(keys);
      await this.#startMember({ state, ...keys }, mode);
      await this.#member?.waitConnected(CONNECT_TIMEOUT_MS);
      // written last, so that a crash before leaves the node outside of the cluster
      this.#files.writeState(state);
      this.#state = "active";
    } catch (error) {
      // it may have failed or stopped by itself, and is not used again
      await this.#member?.stop().catch(() => {});
      this.#reset();
      this.#files.clear();
      throw error;
    }
  }

  async #startMember(stored: StoredIdentity & { state: MembershipState }, mode: StartMode): Promise<void> {
    const member = new Member(this.#dependencies, this.#files, stored);
    member.onManagerChange = (manager) => {
      this.#dependencies.onManager(manager && { manager, addresses: member.state.addresses });
      this.#unsubscribeEvents();
      this.#unsubscribeEvents = manager?.onEvent((event) => this.#emit(event)) ?? (() => {});
    };
    this.#member = member;
    this.#error = "";
    await member.start(mode);
  }

  #reset(): void {
    this.#unsubscribeEvents();
    this.#retry?.cancel();
    this.#member = undefined;
    this.#state = "inactive";
    this.#error = "";
  }

  #emit(event: ClusterEvent): void {
    for (const listener of this.#listeners) listener(event);
  }
}
