import { CreelError, conflict, invalid, type Random } from "@creel/shared";
import { FEATURE_LEVEL } from "@creel/shared/features";
import { NodeDescription, type Place } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  Container,
  type ContainerListeners,
  type ContainerSpec,
} from "@creel/shared/gen/engine/v1/container.ts";
import { type SetLeaseRequest, Volume } from "@creel/shared/gen/engine/v1/engine.ts";
import type { ApplyRequest, Balancer, Network } from "@creel/shared/gen/engine/v1/network.ts";
import { DATA_ROOT } from "@creel/shared/places";
import { VERSION } from "@creel/shared/version";
import type { LeasedContainers, LeasePorts } from "@creel/worker";
import { type Engine, TASK_LABEL, volumeFacts } from "@creel/worker";
import type { Process, VirtualTime } from "./time.ts";
import type { Trace } from "./trace.ts";

type Exit = { exitCode: number; error: string };

const WRITEBACK_MS = 500;

/**
 * A machine's engine, with containers as records that outlive the agent. An image's name determines its behaviour: `broken`
 * fails shortly after its start, `job` exits successfully after a while, `slow` ignores its stop signal, `absent` does not
 * exist. All listen on port 80, except that `deaf` does not listen, and `loopback` only on localhost. No image has the
 * user `nosuch`.
 */
export class SimulatedEngine {
  readonly containers = new Map<string, Container>();
  readonly #networks = new Map<string, Network>();
  /** By network id, then by balancer id. */
  readonly balancers = new Map<string, Map<string, Balancer>>();
  /** When each volume was created; they outlive their containers. */
  readonly volumes = new Map<string, number>();
  readonly #volumeLabels = new Map<string, Record<string, string>>();
  /** Restarts that are under way, by container. As in the engine, a stop waits for them. */
  readonly #restarts = new Map<string, Promise<void>>();
  /** The leases that the shims hold, by container. */
  readonly #leases = new Map<string, SetLeaseRequest>();
  #starts = 0;
  readonly #stopping = new Set<string>();
  readonly #machine: string;
  readonly #time: VirtualTime;
  readonly #random: Random;
  readonly #trace: Trace;
  readonly #waiting = new Map<string, PromiseWithResolvers<Exit>[]>();
  readonly #listeners = new Set<(id: string) => void>();
  /** Calls take this many times longer than usual. */
  readonly #slowness: number;
  readonly #changedListeners = new WeakMap<Container, ContainerListeners>();
  /** When the record of a container's first start reaches the disk. A power cut before that loses it. */
  readonly #syncedAt = new WeakMap<Container, number>();
  #onListenersChange: (id: string) => void = () => {};
  #created = 0;
  /** Incremented when the machine is switched off. */
  #boot = 1;
  memoryBytes = 16e9;
  /** The kinds of limits that the kernel lacks. */
  unenforcedLimits: string[] = [];
  /** Whether all calls fail. */
  unresponsive = false;
  /** The condition of the data root, as the node reports it. */
  diskCondition: Place["condition"] = "ok";
  /** Called when the worker has started a container. */
  onLaunch: (container: Container) => void = () => {};
  /** Called before a container runs. */
  onStart: (container: Container) => void = () => {};
  /** Whether no file in the container's volumes has changed after `since`. */
  isDataUnchanged: (container: Container, since: number) => boolean = () => false;

  constructor(machine: string, time: VirtualTime, random: Random, trace: Trace) {
    this.#machine = machine;
    this.#time = time;
    this.#random = random;
    this.#trace = trace;
    this.#slowness = random.next() < 0.2 ? 15 : 1;
  }

  /** Ids of tasks with a running container. */
  running(): string[] {
    const found: string[] = [];
    for (const { state, spec } of this.containers.values())
      if (state?.status === "running") found.push(spec.labels[TASK_LABEL]!);
    return found;
  }

  /** Where the container's program listens. */
  listenersOf(id: string): ContainerListeners {
    const container = this.#get(id);
    const { image } = container.spec;
    return (
      this.#changedListeners.get(container) ?? {
        open: /^(deaf|loopback)/.test(image) ? [] : [80],
        loopback: image.startsWith("loopback") ? [80] : [],
      }
    );
  }

  /** The container's program opens or closes ports. The engine notices within a second. */
  listen(id: string, open: number[], loopback: number[] = []): void {
    this.#changedListeners.set(this.#get(id), { open, loopback });
    void this.#sleep(1_000 * this.#random.next()).then(() => this.#onListenersChange(id));
  }

  /** The container's health check has a new result. */
  setHealth(id: string, health: "starting" | "healthy" | "unhealthy"): void {
    this.#get(id).state.health = health;
    for (const listener of this.#listeners) listener(id);
  }

  /** Makes the container's process exit. */
  exit(id: string, exitCode: number): void {
    const container = this.containers.get(id);
    if (container?.state?.status !== "running") return;
    Object.assign(container.state, { status: "exited", exitCode, pid: 0, shimDir: undefined });
    this.#trace.log(this.#machine, `${container.name} exited (${exitCode})`);
    for (const { resolve } of this.#waiting.get(id) ?? []) resolve({ exitCode, error: "" });
    this.#waiting.delete(id);
    for (const listener of this.#listeners) listener(id);
  }

  /** Rejects pending waits for containers, as the engine does when it stops. The containers keep running. */
  restart(): void {
    for (const { reject } of [...this.#waiting.values()].flat())
      reject(new CreelError("stopped", { what: "creel-engine" }));
    this.#waiting.clear();
    for (const lease of this.#leases.values()) lease.sentAt = 0;
  }

  /** `docker restart` of a running container. */
  restartContainer(id: string): void {
    if (this.containers.get(id)?.state?.status !== "running" || this.#stopping.has(id)) return;
    const restart = this.#sleep(20 * this.#random.next()).then(() => {
      this.#restarts.delete(id);
      if (this.containers.has(id) && !this.#hasExpired(id)) this.#start(id);
    });
    this.#restarts.set(id, restart);
    this.exit(id, 143);
  }

  /** Creates a volume, unless it exists. */
  createVolume(name: string, labels: Record<string, string> = {}): void {
    if (this.volumes.has(name)) return;
    this.#volumeLabels.set(name, labels);
    this.volumes.set(name, Math.ceil(this.#time.now / 1000) + 1);
  }

  listVolumes(): Volume[] {
    return [...this.volumes].map(([name, createdAt]) =>
      Volume.fromPartial({
        name,
        driver: "local",
        labels: this.#volumeLabels.get(name),
        createdNanos: `${createdAt}000000000`,
      }),
    );
  }

  /** Kills all processes. */
  powerOff(): void {
    this.#boot++;
    this.#leases.clear();
    this.#restarts.clear();
    this.#stopping.clear();
    this.#waiting.clear();
    this.#listeners.clear();
    for (const container of this.containers.values()) {
      if (container.state.status !== "running") continue;
      const isForgotten = this.#time.now < (this.#syncedAt.get(container) ?? 0);
      const end = isForgotten
        ? { status: "created" }
        : { status: "exited", exitCode: 255, interrupted: true };
      Object.assign(container.state, { pid: 0, shimDir: undefined }, end);
    }
  }

  /** The worker's client of this engine. */
  clientFor(process: Process): Engine {
    const call = <T>(ms: number, work: () => T | Promise<T>): Promise<T> =>
      process.external(async () => {
        await this.#delay(ms);
        return await work();
      });
    const startContainer: Engine["startContainer"] = (id, options) =>
      call(2, () => {
        const container = this.#get(id);
        const isFirst = container.state.status === "created";
        this.#start(id);
        this.onLaunch(container);
        if (isFirst && !options?.syncStart) this.#syncedAt.set(container, this.#time.now + WRITEBACK_MS);
        const exited = this.#wait(id);
        const exit = process.external(() => exited);
        // its error is thrown where it is awaited
        exit.catch(() => {});
        return {
          container: { ...container, state: { ...container.state } },
          listeners: this.listenersOf(id),
          waitedMs: 0,
          exit,
        };
      });
    return {
      describe: () =>
        call(1, () => ({
          description: NodeDescription.fromPartial({
            hostname: this.#machine,
            platform: { os: "linux", architecture: "x86_64" },
            resources: {
              nanoCpus: 8e9,
              memoryBytes: this.memoryBytes,
              limits: { unenforced: this.unenforcedLimits },
            },
            engineVersion: VERSION,
            plugins: ["Log/json-file", "Network/bridge", "Network/host", "Network/overlay", "Volume/local"],
            port: 2377,
            volumes: [...this.volumes.keys()],
            volumesCreatedAt: [...this.volumes.values()],
            volumeFacts: volumeFacts(this.listVolumes()),
            places:
              this.diskCondition === "ok"
                ? undefined
                : { places: [{ name: DATA_ROOT, condition: this.diskCondition }] },
            engineId: this.#machine,
            proxyKey: this.#machine,
            featureLevel: FEATURE_LEVEL,
          }),
          instance: `${this.#boot}`,
        })),
      ensureImage: (ref) =>
        call(3, () => {
          if (ref.startsWith("absent")) throw new CreelError("no_such_image", { ref });
        }),
      allContainers: () => call(2, () => [...this.containers.values()]),
      containersWithLabel: (label) =>
        call(2, () =>
          [...this.containers.values()].filter((container) => container.spec?.labels[label] !== undefined),
        ),
      createContainer: async (name, spec, reuse, start) => {
        const id = await call(2, () => this.#create(name, spec, reuse));
        if (!start) return { id };
        const started = startContainer(id, start);
        // its error is thrown where it is awaited
        started.catch(() => {});
        return { id, started: () => started };
      },
      startContainer,
      stopContainer: (id, grace) => call(1, () => this.#stop(id, grace)),
      updateLimits: (id, limits) =>
        call(1, () => {
          const given = Object.entries(limits).filter(([, value]) => value !== 0);
          Object.assign(this.#get(id).spec.resources!, Object.fromEntries(given));
        }),
      removeContainer: (id) =>
        call(10, () => {
          this.#get(id);
          this.exit(id, 137);
          this.containers.delete(id);
        }),
      inspectContainer: (id) =>
        call(1, () => {
          const container = this.#get(id);
          return { ...container, state: { ...container.state } };
        }),
      waitContainer: (id) => call(0, () => this.#wait(id)),
      listeners: (id) => call(1, () => this.listenersOf(id)),
      watchListeners: (onChange, signal) => {
        this.#onListenersChange = (id) => process.alive && !signal.aborted && onChange(id);
      },
      isDataUnchanged: (id, since) => call(1, () => this.isDataUnchanged(this.#get(id), since)),
      exec: () => call(1, () => ({ exitCode: 0, output: "" })),
      findVolume: (name) => call(1, () => this.listVolumes().find((each) => each.name === name)),
      labelVolume: (name, labels) =>
        call(1, () => void this.#volumeLabels.set(name, { ...this.#volumeLabels.get(name), ...labels })),
      volumeCreatedAt: (name) => call(1, () => this.volumes.get(name)),
      networks: () => call(1, () => [...this.#networks.values()]),
      createNetwork: (network) => call(5, () => void this.#networks.set(network.id, network)),
      removeNetwork: (id) => call(5, () => void this.#networks.delete(id)),
      applyEndpoints: (request) => call(1, () => this.#apply(request)),
      silentNodes: async () => [],
      watchContainers: (onChange, signal) => {
        const listener = (id: string) => process.alive && !signal.aborted && onChange(id);
        this.#listeners.add(listener);
      },
    };
  }

  /** The worker's lease API. */
  leasesFor(process: Process): Omit<LeasePorts, "renew"> {
    return {
      time: () => process.external(() => this.#delay(1).then(() => Math.floor(this.#time.now))),
      set: (request) => process.external(() => this.#delay(1).then(() => this.#setLease(request))),
    };
  }

  /** The lease renewer reaches the shims even if the engine is unresponsive. */
  containersForRenewer(): LeasedContainers {
    const isRunning = (id: string, shimDir: string): boolean =>
      this.containers.get(id)?.state.shimDir === shimDir;
    return {
      canWrite: async ({ id, shimDir }) => isRunning(id, shimDir) && this.diskCondition === "ok",
      setLease: async ({ id, shimDir, sentAt }, term) => {
        if (!this.unresponsive) this.#setLease({ id, sentAt, term });
        else if (isRunning(id, shimDir))
          this.#setLease({ id, sentAt: this.#leases.get(id)?.sentAt ?? 0, term });
      },
    };
  }

  #hasExpired(id: string): boolean {
    return (this.#leases.get(id)?.term?.stopAt ?? Infinity) <= this.#time.now;
  }

  /** Simulates the worst case: the container runs until the lease's `killAt`. */
  #setLease(request: SetLeaseRequest): void {
    const { id, term, sentAt } = request;
    const { state } = this.#get(id);
    if (sentAt < (this.#leases.get(id)?.sentAt ?? 0)) throw conflict("a later lease has been set");
    this.#leases.set(id, request);
    if (!term) return;
    this.#time.after(term.killAt - this.#time.now, () => {
      if (this.#leases.get(id) !== request || state.status !== "running") return;
      Object.assign(state, { interrupted: true, error: "its failover lease expired" });
      this.exit(id, 137);
    });
  }

  #apply({ networkId, full, set, remove }: ApplyRequest): void {
    const balancers = this.balancers.getOrInsertComputed(networkId, () => new Map());
    if (full) balancers.clear();
    for (const id of remove) balancers.delete(id);
    for (const balancer of set) balancers.set(balancer.id, balancer);
  }

  async #delay(ms: number): Promise<void> {
    if (this.unresponsive) throw new CreelError("engine_unavailable", { socket: this.#machine });
    if (ms > 0) await this.#sleep(ms * this.#slowness * (0.5 + this.#random.next()));
    if (this.unresponsive) throw new CreelError("engine_unavailable", { socket: this.#machine });
  }

  /** Never resolves if the machine is switched off in the meantime. */
  #sleep(ms: number): Promise<void> {
    const boot = this.#boot;
    return new Promise((resolve) => this.#time.after(ms, () => boot === this.#boot && resolve()));
  }

  #get(id: string): Container {
    const container = this.containers.get(id);
    if (!container) throw new CreelError("no_such_container", { id });
    return container;
  }

  #create(name: string, spec: ContainerSpec, reuse = ""): string {
    const isReused = ["created", "exited"].includes(this.containers.get(reuse)?.state.status ?? "");
    for (const other of this.containers.values())
      if (other.name === name && !(isReused && other.id === reuse))
        throw new CreelError("name_in_use", { name, id: other.id });
    const id = isReused ? reuse : `${this.#machine}-${++this.#created}`;
    this.#leases.delete(id);
    for (const { type, source, volumeLabels } of spec.mounts)
      if (type === "volume") this.createVolume(source, volumeLabels);
    this.containers.set(
      id,
      Container.fromPartial({
        id,
        name,
        spec,
        mounts: spec.mounts,
        mergedExposedPorts: ["80/tcp"],
        state: { status: "created" },
      }),
    );
    return id;
  }

  #start(id: string): void {
    const { state, name, spec } = this.#get(id);
    if (state.status === "running") throw new CreelError("not_modified");
    if (this.#hasExpired(id)) throw invalid("its lease has expired");
    if (spec.user === "nosuch")
      throw invalid("unable to find user nosuch: no matching entries in passwd file");
    this.#requireFreePorts(spec);
    this.onStart(this.#get(id));
    Object.assign(state, { status: "running", pid: 100 + this.#created, shimDir: `shim-${++this.#starts}` });
    state.startedNanos = String(BigInt(Math.floor(this.#time.now)) * 1_000_000n);
    this.#trace.log(this.#machine, `${name} runs ${spec.image}`);
    for (const listener of this.#listeners) listener(id);
    const image = spec.image;
    if (image.startsWith("broken")) void this.#sleep(200 * this.#random.next()).then(() => this.exit(id, 1));
    if (image.startsWith("job")) void this.#sleep(60_000 * this.#random.next()).then(() => this.exit(id, 0));
  }

  #requireFreePorts({ ports }: ContainerSpec): void {
    for (const { hostPort } of ports.filter((each) => each.hostPort !== 0))
      for (const { spec, state } of this.containers.values())
        if (state.status === "running" && spec.ports.some((each) => each.hostPort === hostPort))
          throw new CreelError("port_taken", {
            message: `Bind for 0.0.0.0:${hostPort} failed: port is already allocated`,
          });
  }

  async #stop(id: string, grace: number): Promise<void> {
    await this.#restarts.get(id);
    const container = this.#get(id);
    if (container.state.status !== "running") throw new CreelError("not_modified");
    const slow = container.spec.image.startsWith("slow");
    this.#stopping.add(id);
    await this.#sleep(slow ? grace * 1000 : 300 * this.#random.next());
    this.#stopping.delete(id);
    this.exit(id, slow ? 137 : 143);
  }

  #wait(id: string): Promise<Exit> {
    const { state } = this.#get(id);
    if (state.status === "exited") return Promise.resolve({ exitCode: state.exitCode, error: "" });
    const waiter = Promise.withResolvers<Exit>();
    this.#waiting.set(id, [...(this.#waiting.get(id) ?? []), waiter]);
    return waiter.promise;
  }
}
