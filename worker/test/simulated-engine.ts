import { CreelError } from "@creel/shared";
import { NodeDescription } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Container, type ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import type { ApplyRequest, Network } from "@creel/shared/gen/engine/v1/network.ts";
import type { CreatedContainer, Engine, StartedContainer, StartOptions } from "../src/mod.ts";

/** An in-memory engine whose containers are only records. A test stops them with {@link exit}. */
export class SimulatedEngine implements Engine {
  readonly records = new Map<string, Container>();
  readonly images = new Set(["app:1"]);
  readonly volumes = new Map<string, number>();
  readonly calls: string[] = [];
  readonly listening = new Set<number>();
  readonly #waiting = new Map<string, ((result: { exitCode: number; error: string }) => void)[]>();
  readonly #made = new Map<string, Network>();
  #listener: (id: string) => void = () => {};
  away = false;

  #call(what: string): void {
    if (this.away) throw new CreelError("engine_unavailable", { socket: "simulated" });
    this.calls.push(what);
  }
  #get(id: string): Container {
    const container = this.records.get(id);
    if (container === undefined) throw new CreelError("no_such_container", { id });
    return container;
  }

  /** Simulates the exit of the container's process. */
  exit(id: string, exitCode: number): void {
    const state = this.#get(id).state!;
    state.status = "exited";
    state.exitCode = exitCode;
    for (const resolve of this.#waiting.get(id) ?? []) resolve({ exitCode, error: "" });
    this.#waiting.delete(id);
  }
  health(id: string, health: string): void {
    this.#get(id).state!.health = health;
    this.#listener(id);
  }

  async describe() {
    return { description: NodeDescription.fromPartial({ hostname: "node1" }), instance: "1" };
  }
  async ensureImage(ref: string, _auth?: RegistryAuth, _signal?: AbortSignal) {
    this.#call(`image ${ref}`);
    if (!this.images.has(ref)) throw new CreelError("no_such_image", { ref });
  }
  async containersWithLabel(label: string) {
    return [...this.records.values()].filter((container) => container.spec?.labels[label] !== undefined);
  }
  async allContainers() {
    return [...this.records.values()];
  }
  async createContainer(
    name: string,
    spec: ContainerSpec,
    reuse?: string,
    start?: StartOptions,
  ): Promise<CreatedContainer> {
    this.#call(`create ${name}`);
    const id = reuse ?? `c-${this.records.size + 1}`;
    const health = spec.healthcheck ? "starting" : "";
    this.records.set(id, Container.fromPartial({ id, name, spec, state: { status: "created", health } }));
    if (!start) return { id };
    const started = this.startContainer(id);
    // its error is thrown where it is awaited
    started.catch(() => {});
    return { id, started: () => started };
  }
  async startContainer(id: string): Promise<StartedContainer> {
    this.#call(`start ${id}`);
    Object.assign(this.#get(id).state!, { status: "running", pid: 100 });
    const exit = this.waitContainer(id);
    // its error is thrown where it is awaited
    exit.catch(() => {});
    const listeners = await this.listeners(id).catch(() => undefined);
    return { container: this.records.get(id), listeners, waitedMs: 0, exit };
  }
  async stopContainer(id: string) {
    this.#call(`stop ${id}`);
    if (this.#get(id).state!.status === "running") this.exit(id, 143);
  }
  updateLimits: Engine["updateLimits"] = async (id, limits) => {
    const given = Object.entries(limits).filter(([, value]) => value !== 0);
    this.#call(`update ${id} ${given.map((each) => each.join("=")).join(" ")}`);
    Object.assign(this.#get(id).spec!.resources!, Object.fromEntries(given));
  };
  async removeContainer(id: string) {
    this.#call(`remove ${id}`);
    this.records.delete(id);
  }
  async inspectContainer(id: string) {
    this.#call(`inspect ${id}`);
    return this.#get(id);
  }
  waitContainer(id: string): Promise<{ exitCode: number; error: string }> {
    this.#call(`wait ${id}`);
    const state = this.#get(id).state!;
    if (state.status === "exited") return Promise.resolve({ exitCode: state.exitCode, error: "" });
    return new Promise((resolve) => this.#waiting.set(id, [...(this.#waiting.get(id) ?? []), resolve]));
  }
  listeners: Engine["listeners"] = async () => ({ open: [...this.listening], loopback: [] });
  watchListeners(): void {}
  clientActivity: NonNullable<Engine["clientActivity"]> = async () => ({ unansweredMillis: [] });
  exec: Engine["exec"] = async (_, { command }) => {
    this.#call(`exec ${command.join(" ")}`);
    return { exitCode: Number(command[0] === "false"), output: "first\nlast\n" };
  };
  findVolume = async () => undefined;
  labelVolume = async () => {};

  async volumeCreatedAt(name: string) {
    return this.volumes.get(name);
  }
  async networks() {
    return [...this.#made.values()];
  }
  async createNetwork(network: Network) {
    this.#made.set(network.id, network);
  }
  async removeNetwork(id: string) {
    this.#made.delete(id);
  }
  async applyEndpoints(request: ApplyRequest) {
    this.#call(`apply ${request.networkId}`);
  }
  silentNodes = async (): Promise<string[]> => [];
  watchContainers(onChange: (id: string) => void) {
    this.#listener = onChange;
  }
}
