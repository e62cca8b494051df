import { announce, type Manager, type NewCluster, serveAnnouncements, startManager } from "@creel/manager";
import { CreelError, type Logger, messageOf, type Random, seededRandom } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import { type CaServer, CaService } from "@creel/shared/gen/cluster/v1/ca.ts";
import type { ServiceNeeds } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { Availability, NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { type Identity, LiveIdentity, serveProcessId } from "@creel/shared/tls";
import {
  CloneGuard,
  changeRole,
  type Engine,
  expandTemplates,
  type LeasedContainer,
  type LeasePorts,
  LeaseRenewer,
  leaseRenewal,
  type NodeIdentityState,
  Reconciler,
  Shutdown,
  startWorker,
  type Worker,
} from "@creel/worker";
import { MemoryDisk, steppedOpener } from "node-raft-server/simulation";
import { SimulatedEngine } from "./engine.ts";
import type { Environment } from "./environment.ts";
import { servePaths } from "./paths.ts";
import { SimulatedProxy } from "./proxy.ts";
import { SimulatedServer } from "./rpc.ts";
import { Process } from "./time.ts";

const CALL_MS = 10_000;
const RAFT_TICK_MS = 250;

/**
 * A simulated machine: a disk and an engine, which outlive the daemon, and the daemon with a worker and, if the node has that
 * role, a manager. It is set up like creeld.
 */
export class Machine {
  readonly name: string;
  readonly engine: SimulatedEngine;
  readonly disk = new MemoryDisk();
  readonly #env: Environment;
  readonly #random: Random;
  /** The manager's files besides the Raft log. Writes are atomic. */
  readonly #files = new Map<string, string>();
  #identity: LiveIdentity | undefined;
  #managers: string[] = [];
  readonly #formerAddrs = new Set<string>();
  /** The node's address as stored on disk. */
  #recordedAddr = "";
  #standing: NodeIdentityState = {};
  #starts = 0;
  #process: Process | undefined;
  /** The processes of lease renewers, which outlive their daemons. */
  readonly #renewers = new Set<Process>();
  #worker: Worker | undefined;
  #proxy: SimulatedProxy | undefined;
  #manager: Manager | undefined;
  #requestRole: (role: NodeRole) => void = () => {};

  constructor(number: number, env: Environment) {
    this.name = `node${number}`;
    env.network.lease(this.name);
    this.#env = env;
    this.#random = seededRandom(env.random.next() * 2 ** 32);
    this.engine = new SimulatedEngine(this.name, env.time, this.#random, env.trace);
    this.disk.syncMs = () => 1 + this.#random.next() * 4;
  }

  get addr(): string {
    return `${this.#env.network.hostOf(this.name)}:2377`;
  }

  get id(): string {
    return this.#identity?.current().nodeId ?? "";
  }

  get role(): NodeRole | undefined {
    return this.#identity?.current().role;
  }

  /** Whether its disk is marked as a clone. */
  get isClone(): boolean {
    return this.#standing.clone !== undefined;
  }

  /** Whether the daemon is running. */
  get isRunning(): boolean {
    return this.#process?.alive ?? false;
  }

  /** Whether this node has a session with the leader. */
  get connected(): boolean {
    return this.isRunning && (this.#worker?.connected() ?? false);
  }

  get manager(): Manager | undefined {
    return this.isRunning ? this.#manager : undefined;
  }

  get proxy(): SimulatedProxy | undefined {
    return this.isRunning ? this.#proxy : undefined;
  }

  /** What a prune must keep, as stored on disk. */
  needs: ServiceNeeds = { volumes: [], images: [] };

  /** The machine's clock offset, in ms. */
  skew = 0;

  /** Whether its disk was restored, as from a VM snapshot. If not, a lost Raft log fails the simulation. */
  isRestored = false;

  /** Called when the worker stops or removes a running container. */
  onStop: (container: Container) => void = () => {};

  /** Called when the daemon starts, to add or replace gRPC services. */
  onServe: (server: SimulatedServer) => void = () => {};

  /** Creates a cluster. */
  async create(cluster: NewCluster): Promise<void> {
    this.#identity = new LiveIdentity(cluster.identity);
    this.#managers = [this.addr];
    await this.#run(cluster);
  }

  /** Joins a cluster, with the role of the token. */
  async join(token: string, managers: string[]): Promise<void> {
    this.#managers = managers;
    this.#boot();
    this.#identity = new LiveIdentity(await this.#requestCertificate(token));
    await this.#run();
  }

  /** Restarts the daemon with the data on disk. */
  start(): void {
    if (this.isRunning || !this.#identity) return;
    this.#env.network.poweredOff.delete(this.name);
    this.#run().catch((error) => this.#env.fail(`${this.name}: ${messageOf(error)}`));
  }

  /** Kills the daemon; containers keep running. */
  kill(): void {
    this.#terminate("killed");
    // the kernel still completes all writes
    this.disk.crash(this.disk.pending);
  }

  /** Switches the machine off. `completedWrites`: how many pending writes reached the disk; by default a random number. */
  powerOff(completedWrites = Math.floor(this.#random.next() * (this.disk.pending + 1))): void {
    this.#terminate("loses power");
    this.#killRenewers();
    this.#env.network.poweredOff.add(this.name);
    this.engine.powerOff();
    this.disk.crash(completedWrites);
  }

  /** Stops the daemon gracefully, as for an upgrade; containers keep running. */
  async stopDaemon(): Promise<void> {
    await this.#worker?.stop();
    this.kill();
  }

  /** Shuts down gracefully. Never resolves if the daemon is killed meanwhile. */
  async shutDown(): Promise<void> {
    const process = this.#process;
    if (!process?.alive) return;
    if (this.isClone) return this.powerOff(this.disk.pending);
    const shutdown = this.#shutdownOf(process);
    await shutdown.handOver(this.#worker?.stop);
    const manager = this.#manager;
    this.#manager = undefined;
    await manager?.stop();
    this.engine.powerOff();
    await shutdown.stopped();
    this.powerOff(this.disk.pending);
  }

  /** Announces the shutdown in advance, as `cluster reboot` does. */
  async expectShutdown(): Promise<void> {
    if (this.#process) await this.#worker?.expectShutdown(this.#shutdownOf(this.#process));
  }

  #shutdownOf(process: Process): Shutdown {
    return new Shutdown({
      peers: this.#env.rpc.peers(process, () => this.#identity?.current()),
      managers: this.#managers,
      clock: process.clock,
      logger: this.#logger("daemon"),
    });
  }

  /** Gives a powered-off machine a new address, which its node adopts. */
  changeAddress(): void {
    this.#formerAddrs.add(this.addr);
    this.#env.network.lease(this.name);
    this.#managers = this.#managers.map((addr) => this.#followed(addr));
  }

  knowsManager(addr: string): boolean {
    return this.#managers.includes(addr);
  }

  /** What `node set-address --manager` does. */
  nameManager(addr: string): void {
    this.#managers = [addr, ...this.#managers];
    this.kill();
    this.start();
  }

  /** Returns a new, powered-off machine with a copy of this worker's membership and volumes. */
  clone(number: number): Machine {
    const copy = new Machine(number, this.#env);
    copy.#identity = this.#identity && new LiveIdentity(this.#identity.current());
    copy.#managers = [...this.#managers];
    copy.#recordedAddr = this.#recordedAddr;
    copy.#standing = this.#standing;
    for (const [name, createdAt] of this.engine.volumes) copy.engine.volumes.set(name, createdAt);
    return copy;
  }

  /** What `node set-address` does on a clone. */
  async becomeNode(): Promise<void> {
    const guard = this.#cloneGuard();
    const standing = await guard.claim();
    await guard.reportEnd();
    this.#standing = standing;
    this.#recordedAddr = this.addr;
    this.kill();
    this.start();
  }

  /** What `swarm leave` does on a clone. */
  async discardClone(): Promise<void> {
    await this.#cloneGuard().reportEnd();
    this.kill();
    this.#identity = undefined;
  }

  #cloneGuard(): CloneGuard {
    const process = this.#process!;
    const peers = this.#env.rpc.peers(process, () => this.#identity?.current());
    const ids = { nodeId: this.id, processId: `${this.name}/${this.#starts}` };
    const addrs = { addr: this.#recordedAddr, managers: this.#managers };
    return new CloneGuard(
      { ...ids, ...addrs, peers, clock: process.clock, random: this.#random },
      this.#standing,
    );
  }

  async #onContested(process: Process): Promise<void> {
    const clone = await this.#cloneGuard().detect();
    if (!clone || !process.alive) return;
    this.#standing = { ...this.#standing, clone };
    this.kill();
    this.engine.powerOff();
    this.start();
  }

  #followed(addr: string): string {
    return this.#formerAddrs.has(addr) ? this.addr : addr;
  }

  /** Stops the machine at the end of the simulation. */
  end(): void {
    this.#process?.kill();
    this.#killRenewers();
  }

  #killRenewers(): void {
    for (const process of this.#renewers) process.kill();
    this.#renewers.clear();
  }

  #terminate(reason: string): void {
    this.#env.trace.log(this.name, reason);
    this.#process?.kill();
    this.#manager = undefined;
    this.#worker = undefined;
  }

  #boot(): Process {
    this.#process = new Process(this.name, this.#env.time, () => this.skew);
    return this.#process;
  }

  async #run(create?: NewCluster): Promise<void> {
    const process = create || !this.isRunning ? this.#boot() : this.#process!;
    const identity = this.#identity!;
    this.#env.trace.log(this.name, "starts");
    this.#starts++;
    if (!this.isClone && ![this.addr, ""].includes(this.#recordedAddr))
      this.#standing = { ...this.#standing, clone: await this.#cloneGuard().detect() };
    // needs no abort: the clock stops when the process is killed
    if (this.isClone) return await this.#cloneGuard().report(() => "eth0", new AbortController().signal);
    if (!process.alive) return;
    this.#recordedAddr = this.addr;
    const server = new SimulatedServer(process, identity);
    serveProcessId(server, `${this.name}/${this.#starts}`);
    this.#env.rpc.listen(this.addr, server);
    const reconciler = new Reconciler({ clock: process.clock, logger: this.#logger("daemon") });
    const requestRole = (role: NodeRole) =>
      reconciler.request("role", () => this.#changeRole(process, server, role));
    this.#requestRole = requestRole;
    const connect = this.#env.rpc.dispatchers(process, () => identity.current());
    this.#proxy = new SimulatedProxy(this.engine, process.clock, this.#random);
    this.#proxy.serve(server);
    const peers = this.#env.rpc.peers(process, () => identity.current());
    const worker = startWorker({
      leases: { ...this.#leasePorts(process), delegate: this.#leaseRenewer() },
      proxy: this.#proxy,
      nodeId: identity.current().nodeId,
      managers: this.#managers,
      connect: (addr) => connect(this.#followed(addr)),
      engine: this.#watched(this.engine.clientFor(process)),
      expandTemplates,
      // simulated containers have no file system
      files: {
        copy: async () => [],
        fillVolumes: async () => {},
        remove: async () => {},
        tasks: async () => [],
      },
      dataPathAddr: this.#env.network.dataPathOf(this.name),
      clock: process.clock,
      random: seededRandom(this.#random.next() * 2 ** 32),
      logger: this.#logger("worker"),
      onManagers: (addrs) => {
        this.#managers = addrs.map((addr) => this.#followed(addr));
      },
      onRole: requestRole,
      onNeeds: (needs) => (this.needs = needs),
      claimedAt: this.#standing.claimedAt,
      onContested: () => void this.#onContested(process),
    });
    this.#worker = worker;
    servePaths(server, this.#env, () => worker.connected());
    serveAnnouncements(server, (addrs) => worker.addManagers(addrs));
    this.onServe(server);
    // needs no abort: the clock stops when the process is killed
    void announce(() => this.#manager, peers, process.clock, new AbortController().signal);
    if (identity.current().role !== NodeRole.NODE_ROLE_MANAGER) return;
    if (create) await this.#startManager(process, server, create);
    else requestRole(NodeRole.NODE_ROLE_MANAGER);
  }

  #leasePorts(process: Process): LeasePorts {
    const peers = this.#env.rpc.peers(process, () => this.#identity?.current());
    return { ...this.engine.leasesFor(process), renew: leaseRenewal(peers, () => this.#managers) };
  }

  /** One daemon's lease renewer. */
  #leaseRenewer(): (container: LeasedContainer) => void {
    const process = new Process(this.name, this.#env.time, () => this.skew);
    this.#renewers.add(process);
    const renewer = new LeaseRenewer({
      containers: this.engine.containersForRenewer(),
      renew: this.#leasePorts(process).renew,
      clock: process.clock,
      logger: this.#logger("lease renewer"),
      onIdle() {},
    });
    return (container) => renewer.update(container);
  }

  #watched(client: Engine): Engine {
    const note = (id: string) => {
      const container = this.engine.containers.get(id);
      if (container?.state?.status === "running") this.onStop(container);
    };
    return {
      ...client,
      stopContainer: (id, grace) => {
        note(id);
        return client.stopContainer(id, grace);
      },
      removeContainer: (id) => {
        note(id);
        return client.removeContainer(id);
      },
    };
  }

  async #startManager(process: Process, server: SimulatedServer, create?: NewCluster): Promise<void> {
    const { rpc: switchboard, raft: wires, logChecker: watch } = this.#env;
    const identity = this.#identity!;
    const disk = this.disk;
    const join = this.#managers.filter((addr) => addr !== this.addr);
    const manager = await startManager({
      dataDir: this.name,
      identity,
      server,
      addr: this.addr,
      ...(create ? { create } : { join }),
      clock: process.clock,
      random: seededRandom(this.#random.next() * 2 ** 32),
      logger: this.#logger("manager"),
      raft: {
        tickMs: RAFT_TICK_MS,
        heartbeatTicks: 2,
        logTail: 20,
        electionSeed: Math.floor(this.#random.next() * 2 ** 31),
        open: watch.observe(this.name, steppedOpener(disk, process.clock)),
      },
      dependencies: {
        peers: switchboard.peers(process, () => identity.current()),
        files: {
          read: async (path) => this.#files.get(path),
          write: async (path, data) => void this.#files.set(path, data),
          removeTree: async () => disk.wipe(),
        },
        callWebhook: async ({ body = "" }) => {
          const message = this.#env.onWebhook(body);
          return message === undefined ? undefined : { message };
        },
        issueCertificate: async (_root, _csr, subject) => `the certificate of ${subject.nodeId}`,
        raftTransport: (id) => wires.transport(process, this.addr, id),
      },
    });
    this.#manager = manager;
    void manager.closed.then((error) => {
      if (this.#manager !== manager || !process.alive) return;
      if (error?.code === "raft_log_lost" && this.isRestored) {
        // creeld restarts only its manager
        this.kill();
        this.#env.time.after(3_000, () => this.start());
      } else if (error) this.#env.fail(`${this.name}: the manager has failed: ${error.message}`);
      else this.#requestRole(NodeRole.NODE_ROLE_WORKER);
    });
  }

  #changeRole(process: Process, server: SimulatedServer, role: NodeRole): Promise<void> {
    return changeRole(role, {
      certifiedRole: () => this.#identity!.current().role,
      renewCertificate: async () => this.#identity!.replace(await this.#requestCertificate("")),
      isManager: () => this.#manager !== undefined,
      startManager: () => this.#startManager(process, server),
      stopManager: async () => {
        const manager = this.#manager;
        if (!manager) return;
        this.#manager = undefined;
        await manager.stop();
        this.#files.clear();
        this.disk.wipe();
      },
    });
  }

  /** Requests a certificate from any manager: with a join token, or for the node's current role. */
  async #requestCertificate(token: string): Promise<Identity> {
    const peers = this.#env.rpc.peers(this.#process!, () => this.#identity?.current());
    let last: unknown = new CreelError("no_leader");
    for (const addr of this.#managers) {
      using peer = peers.open<CaServer>(CaService, addr, { role: NodeRole.NODE_ROLE_MANAGER }, CALL_MS);
      try {
        const csr = Buffer.alloc(0);
        const availability = Availability.AVAILABILITY_ACTIVE;
        const reply = await peer.calls.issue({ csr, token, availability, featureLevel: FEATURE_LEVEL });
        const { nodeId, role, clusterId } = reply;
        return { nodeId, role, clusterId, certificate: "", key: "", root: "" };
      } catch (error) {
        last = error;
      }
    }
    throw last;
  }

  #logger(part: string): Logger {
    return this.#env.logger.child({ machine: this.name, part });
  }
}
