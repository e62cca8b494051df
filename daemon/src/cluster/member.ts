import type { ClusterPluginSync } from "@creel/api";
import {
  announce,
  type Manager,
  type NewCluster,
  type RestoredCluster,
  recertify,
  renewIdentity,
  startManager,
} from "@creel/manager";
import {
  CreelError,
  elapsed,
  loopFailureText,
  messageOf,
  messageWithHint,
  sleep,
  type Timer,
} from "@creel/shared";
import { type LostAddress, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ClusterServer, type Identity, LiveIdentity, tlsNodeConnector } from "@creel/shared/tls";
import { type AddressLease, changeRole, Reconciler, Shutdown, searchLogs, type Worker } from "@creel/worker";
import { HighMemory } from "../usage/high-memory.ts";
import { canStartManagerHere, lostAddress, managerMoved } from "./address-changes.ts";
import { hostOf, uplinkAddress } from "./addresses.ts";
import { assignmentFile } from "./assignment-file.ts";
import type { NodeDependencies } from "./dependencies.ts";
import type { ImageExchange } from "./image-exchange.ts";
import { startMemberWorker } from "./member-worker.ts";
import type { MembershipFiles, MembershipState, OpenMembership } from "./membership-files.ts";
import { serveNodeServices } from "./node-services.ts";
import { CertificateRenewal } from "./renewal.ts";
import { serveVolumeSteps } from "./volume-steps.ts";

const MAX_RETRY_MS = 30_000;
const MANAGER_RESTART_MS = 3_000;
const POLL_MS = 50;
/** Disk space reserved for the Raft log, so that a user can still remove whatever filled the disk. */
const RESERVE_BYTES = 32 << 20;

/** How a member starts: with a new cluster, with one from a backup, by joining one, or with its stored data if neither is set. */
export interface StartMode {
  create?: NewCluster;
  restore?: RestoredCluster;
  join?: string[];
  /** Replaces a cluster that has lost its quorum by one with this manager only, which keeps the state. */
  forceNewCluster?: boolean;
}

/** A running cluster member: the TLS server for other nodes, the worker and, if the node is a manager, the manager. */
export class Member {
  readonly identity: LiveIdentity;
  readonly state: MembershipState;
  /** Whether the machine had the node's addresses when this member was made. */
  readonly startedAtItsAddress: boolean;
  readonly #dependencies: NodeDependencies;
  readonly #files: MembershipFiles;
  readonly #raftKey: Uint8Array;
  /** Encrypts the keys on disk; empty: they are not encrypted. */
  #unlockKey: string;
  readonly #server: ClusterServer;
  readonly #highMemory = new HighMemory();
  readonly #stopping = new AbortController();
  #manager: Manager | undefined;
  #managerFailure: unknown;
  #worker: Worker | undefined;
  #plugins: ClusterPluginSync | undefined;
  #images: ImageExchange | undefined;
  #stopVolumeSteps: () => Promise<void> = async () => {};
  readonly #renewal: CertificateRenewal;
  #saveRetry: Timer | undefined;
  readonly #reconciler: Reconciler;
  #error = "";
  #wasManagerBlocked = false;
  #lastLostAddress: LostAddress | undefined;
  /** Called when this node's manager has started or stopped. */
  onManagerChange: (manager: Manager | undefined) => void = () => {};
  /** Called when another machine may have this node's identity. */
  onContested: () => void = () => {};

  constructor(dependencies: NodeDependencies, files: MembershipFiles, stored: OpenMembership) {
    this.#dependencies = dependencies;
    this.#files = files;
    this.#raftKey = stored.raftKey;
    this.#unlockKey = stored.unlockKey;
    this.state = stored.state;
    this.startedAtItsAddress = lostAddress(stored.state.addresses) === undefined;
    this.identity = new LiveIdentity(stored.identity);
    this.#server = new ClusterServer({ identity: this.identity, clock: dependencies.clock });
    const { clock, random, logger } = dependencies;
    this.#renewal = new CertificateRenewal({
      identity: this.identity,
      renew: () => this.#renew(),
      clock,
      random,
      logger,
    });
    this.#reconciler = new Reconciler({
      clock: dependencies.clock,
      logger: dependencies.logger,
      onResult: (error) => {
        this.#error = error;
      },
    });
  }

  get manager(): Manager | undefined {
    return this.#manager;
  }

  /** Available once the member has started. */
  get images(): ImageExchange {
    if (!this.#images) throw new CreelError("stopped", { what: "this node's cluster membership" });
    return this.#images;
  }

  /** The state and keys needed to restart this membership. */
  storedMembership(): OpenMembership {
    const identity = this.identity.current();
    return { state: this.state, identity, raftKey: this.#raftKey, unlockKey: this.#unlockKey };
  }

  /** Why the manager is being restarted; empty if it is not. */
  get managerFailure(): string {
    return this.#managerFailure ? messageWithHint(this.#managerFailure) : "";
  }

  /** The latest error; empty if there is none. */
  get error(): string {
    if (this.isManagerBlocked) return messageWithHint(managerMoved(this.state.addresses));
    return this.managerFailure || this.#error || this.#renewal.error || (this.#worker?.sessionError() ?? "");
  }

  /** Non-fatal problems of the node or the cluster. */
  warnings(): string[] {
    const loops = this.#manager?.view().cluster().failingLoops ?? [];
    return [
      ...loops.map(loopFailureText),
      ...(this.#worker?.warnings() ?? []),
      ...this.#dependencies.proxy.warnings(),
    ];
  }

  /** Whether this manager node runs only its worker, because the machine's address has changed. */
  get isManagerBlocked(): boolean {
    return this.#isManager() && !this.#manager && !canStartManagerHere(this.state);
  }

  /** Whether an address that was absent at the start has appeared, so that the member has to start again. */
  get hasGainedAddress(): boolean {
    if (this.#wasManagerBlocked) return !this.isManagerBlocked;
    return !this.startedAtItsAddress && lostAddress(this.state.addresses) === undefined;
  }

  get certificateExpired(): boolean {
    return this.#renewal.expired;
  }

  /** Whether this node has a session with the leader. */
  get connected(): boolean {
    return this.#worker?.connected() ?? false;
  }

  /** See {@link Worker.attach}. */
  async attach(network: string, address: string): Promise<AddressLease> {
    if (!this.#worker) throw new CreelError("stopped", { what: "this node's cluster membership" });
    return await this.#worker.attach(network, address);
  }

  /** Resolves when worker and manager have started. */
  async start(mode: StartMode): Promise<void> {
    const { addresses, dataPathPort } = this.state;
    if (lostAddress(addresses) === hostOf(addresses.listen))
      throw new CreelError("address_lost", { addr: hostOf(addresses.listen) });
    await this.#dependencies.engineSupervisor.setDataPath({ addr: addresses.dataPath, port: dataPathPort });
    const port = await this.#server.listen(addresses.listen);
    this.#startWorker(port);
    // a manager without a log needs a valid certificate to start
    if (this.#renewal.expired) void this.#renewal.check();
    this.#wasManagerBlocked = this.isManagerBlocked;
    if (this.#isManager() && !this.#wasManagerBlocked) await this.#startAsManager(mode);
    const { clock } = this.#dependencies;
    void announce(() => this.#manager, tlsNodeConnector(this.identity), clock, this.#stopping.signal);
    const checked = this.#renewal.check();
    if (this.#manager && this.#renewal.expired) await checked;
  }

  /** The node may be demoted while its manager starts. Then a failed start is ignored, and the manager is stopped. */
  async #startAsManager(mode: StartMode): Promise<void> {
    try {
      await this.#startManager(mode);
    } catch (error) {
      if (this.#isManager()) throw error;
    }
    if (!this.#isManager()) this.#setRole(NodeRole.NODE_ROLE_WORKER);
  }

  #isManager(): boolean {
    return this.identity.current().role === NodeRole.NODE_ROLE_MANAGER;
  }

  /** Resolves when this node has a session with the leader; rejects with `timeout` after `ms`. */
  async waitConnected(ms: number): Promise<void> {
    const { clock } = this.#dependencies;
    const end = elapsed(clock) + ms;
    while (!this.connected) {
      if (elapsed(clock) > end) {
        const what = `the cluster's leader${this.error && ` (${this.error})`}`;
        throw new CreelError("timeout", { what, ms });
      }
      await sleep(clock, POLL_MS, this.#stopping.signal);
      if (this.#stopping.signal.aborted)
        throw new CreelError("stopped", { what: "this node's cluster membership" });
    }
  }

  /** Prepares a machine shutdown: gets this node's replicas replaced and its traffic drained. */
  async handOver(): Promise<void> {
    await this.#shutdown().handOver(this.#worker?.stop);
  }

  holdsLease(): boolean {
    return this.#worker?.holdsLease() ?? false;
  }

  async expectShutdown(): Promise<void> {
    await this.#worker?.expectShutdown(this.#shutdown());
  }

  #shutdown(): Shutdown {
    const { clock, logger } = this.#dependencies;
    const { managers } = this.state;
    return new Shutdown({ peers: tlsNodeConnector(this.identity), managers, clock, logger });
  }

  /** Stops the member; its stored data remains. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    this.#renewal.stop();
    this.#saveRetry?.cancel();
    await this.#reconciler.stop();
    await this.#stopVolumeSteps();
    await this.#worker?.stop();
    this.#images?.stop();
    this.#plugins?.stop();
    await this.#stopManager();
    await this.#server.stop();
  }

  /** Stops the member, and notifies the managers that it leaves the cluster. */
  async leave(): Promise<void> {
    await this.#worker?.leave();
    await this.stop();
  }

  #startWorker(port: number): void {
    const { worker, images, plugins } = startMemberWorker(this.#dependencies, {
      identity: this.identity,
      state: this.state,
      files: this.#files,
      storage: assignmentFile(this.#files.dir, this.#raftKey, () => this.#isManager()),
      highMemory: this.#highMemory,
      port,
      lostAddress: () => this.#lostAddress(),
      isOwnManager: (addr) => this.#isOwnManager(addr),
      onManagers: (addrs) => this.#setManagers(addrs),
      onClusterLevel: (level) => this.#setClusterLevel(level),
      onContested: () => this.onContested(),
      onRole: (role) => this.#setRole(role),
      onTrustedRoots: (roots) => this.#setTrustedRoots(roots),
    });
    this.#plugins = plugins;
    this.#worker = worker;
    this.#images = images;
    images.serve(this.#server);
    this.#stopVolumeSteps = serveVolumeSteps(this.#dependencies, {
      server: this.#server,
      identity: this.identity,
      images,
      manager: () => this.#manager,
      describeNode: () => worker.refreshDescription(),
    });
    serveNodeServices(this.#dependencies, {
      server: this.#server,
      dataPathAddr: this.state.addresses.dataPath,
      worker,
      highMemory: this.#highMemory,
      manager: () => this.#manager,
      signal: this.#stopping.signal,
    });
  }

  /** Also matches the previous address, which the cluster state holds until it has recorded the new one. */
  #isOwnManager(addr: string): boolean {
    const recorded = this.#manager?.view().node(this.#manager.nodeId)?.manager?.addr;
    return this.#manager !== undefined && [this.state.addresses.advertise, recorded].includes(addr);
  }

  #lostAddress(): LostAddress | undefined {
    const { addresses } = this.state;
    const address =
      lostAddress(addresses) ?? (this.isManagerBlocked ? hostOf(addresses.advertise) : undefined);
    if (address === undefined) this.#lastLostAddress = undefined;
    else {
      const uplink = uplinkAddress();
      const since = this.#lastLostAddress?.since ?? this.#dependencies.clock.now();
      this.#lastLostAddress = {
        address,
        since,
        uplink: uplink?.name ?? "",
        uplinkAddress: uplink?.address ?? "",
      };
    }
    return this.#lastLostAddress;
  }

  async #startManager(mode: StartMode): Promise<void> {
    if (!canStartManagerHere(this.state)) throw managerMoved(this.state.addresses);
    const { create, restore } = mode;
    // a manager without a log joins the Raft group again through the other managers
    const others = this.state.managers.filter((addr) => addr !== this.state.addresses.advertise);
    const join = create || restore ? undefined : (mode.join ?? others);
    const { clock, random, logger } = this.#dependencies;
    const manager = await startManager({
      dataDir: this.#files.managerDir,
      identity: this.identity,
      server: this.#server,
      addr: this.state.addresses.advertise,
      ...(create && { create }),
      ...(restore && { restore }),
      ...(join && { join }),
      ...(mode.forceNewCluster && { forceNewCluster: true }),
      clock,
      random,
      logger: logger.child({ part: "manager" }),
      raft: { encryptionKey: this.#raftKey, reserveBytes: RESERVE_BYTES },
      proxies: () => this.#dependencies.registry(),
      searchOwnLogs: (request, signal) => searchLogs(this.#dependencies.engine, request, signal),
      onProposed: this.#dependencies.onProposed,
    });
    this.#manager = manager;
    this.#managerFailure = undefined;
    this.onManagerChange(manager);
    manager.onChange((changes) => (changes.cluster || changes.full) && this.#updateUnlockKey());
    this.#updateUnlockKey();
    void manager.closed.then((error) => {
      if (this.#manager !== manager || this.#stopping.signal.aborted) return;
      if (error) {
        this.#error = error.message;
        logger.error({ error: error.message }, "this node's manager has failed");
        if (manager.hasRaftFailed) this.#restartManager(error);
      } else this.#setRole(NodeRole.NODE_ROLE_WORKER);
    });
  }

  /** The worker keeps running meanwhile. */
  #restartManager(failure: CreelError): void {
    this.#managerFailure = failure;
    this.#reconciler.request("manager", async () => {
      if (!this.#managerFailure) return;
      await this.#stopManager();
      await sleep(this.#dependencies.clock, MANAGER_RESTART_MS, this.#stopping.signal);
      if (this.#stopping.signal.aborted || !this.#isManager()) return;
      await this.#startManager({}).catch((error: unknown) => {
        this.#managerFailure = error;
        throw error;
      });
    });
  }

  async #stopManager(): Promise<void> {
    const manager = this.#manager;
    this.#manager = undefined;
    this.onManagerChange(undefined);
    await manager?.stop();
  }

  #setManagers(addrs: string[]): void {
    const current = addrs.map((addr) => (this.#isOwnManager(addr) ? this.state.addresses.advertise : addr));
    if (current.join() === this.state.managers.join()) return;
    this.state.managers = current;
    this.#save();
  }

  #setClusterLevel(level: number): void {
    if (level === this.state.clusterLevel) return;
    this.state.clusterLevel = level;
    this.#save();
  }

  /** Encrypts the keys on disk with the cluster's current unlock key. */
  #updateUnlockKey(): void {
    const cluster = this.#manager?.view().cluster();
    if (!cluster?.id || cluster.unlockKey === this.#unlockKey) return;
    this.#unlockKey = cluster.unlockKey;
    this.#save();
  }

  /** Writes the membership's files. A failure, for example a full disk, is retried. */
  #save(): void {
    this.#saveRetry?.cancel();
    if (this.#stopping.signal.aborted) return;
    try {
      this.#files.writeIdentity(this.storedMembership());
      this.#files.writeState(this.state);
    } catch (error) {
      const { clock, logger } = this.#dependencies;
      logger.warn({ error: messageOf(error) }, "could not save this node's cluster membership; retrying");
      this.#saveRetry = clock.after(MAX_RETRY_MS, () => this.#save());
    }
  }

  #setRole(role: NodeRole): void {
    this.#reconciler.request("role", async () => {
      const wasManager = this.#manager !== undefined;
      await changeRole(role, {
        certifiedRole: () => this.identity.current().role,
        renewCertificate: () => this.#renew(),
        isManager: () => this.#manager !== undefined,
        startManager: () => this.#startManager({ join: this.state.managers }),
        stopManager: () => this.#removeManager(),
      });
      if (wasManager !== (this.#manager !== undefined)) {
        this.#dependencies.logger.info(
          { role: this.identity.current().role },
          "this node's role has changed",
        );
      }
    });
  }

  /** A renewed certificate comes with the roots to trust. */
  #setTrustedRoots(roots: string): void {
    this.#reconciler.request("trusted roots", async () => {
      if (this.identity.current().root !== roots) await this.#renew();
    });
  }

  async #removeManager(): Promise<void> {
    if (this.#manager || this.#managerFailure) {
      this.#managerFailure = undefined;
      await this.#stopManager();
      this.#files.clearManager();
    }
    if (this.#unlockKey === "") return;
    this.#unlockKey = "";
    this.#save();
  }

  async #renew(): Promise<void> {
    const leader = this.#manager?.leaderAddr() ?? "";
    const managers = [...new Set([leader, ...this.state.managers])].filter((addr) => addr !== "");
    if (!this.#renewal.expired) return this.#useIdentity(await renewIdentity(this.identity, managers));
    const own = await this.#manager?.renewOwnIdentity();
    this.#useIdentity(own ?? (await recertify(this.identity.current(), managers, "")));
  }

  #useIdentity(identity: Identity): void {
    // the node may have left the cluster in the meantime
    if (this.#stopping.signal.aborted) return;
    this.#files.writeIdentity({ ...this.storedMembership(), identity });
    this.identity.replace(identity);
    this.#worker?.refreshDescription();
  }
}
