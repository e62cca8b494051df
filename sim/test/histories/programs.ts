import { CauseKind } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import type { Machine } from "../../src/machine.ts";
import type { VolumeSteps } from "../../src/volume-steps.ts";
import type { World } from "../../src/world.ts";
import { splitPair } from "./history.ts";

/** How long the image `late` takes to listen. */
const LATE_MS = 15_000;
const DATA_BYTES = 100e6;
const EMPTY_BYTES = 4_096;

/** One start of a container. */
export interface Replica {
  service: string;
  /** Its number within the service; 0 for a global service. */
  number: number;
  node: string;
  /** Without the digest. */
  image: string;
  digest: string;
  env: Record<string, string>;
  /** Its volume, with the writes that it found there and the one that it added. */
  data?: { volume: string; found: number[]; wrote: number };
  /** It has a runtime of its own, or another container's network. */
  isIsolated: boolean;
  isRebalanced: boolean;
  startedAt: number;
  /** Infinite if it never does. */
  listensAt: number;
  /** When it was told to stop. */
  stoppedAt?: number;
  isRunning(): boolean;
}

/** What the containers of a history do: each listens on `PORT` or 80, and writes to its volume once. */
export class Programs {
  readonly replicas: Replica[] = [];
  readonly #world: World;
  /** The number of each volume's last write. Backups and moves copy it. */
  readonly #lastWrites: VolumeSteps["contents"];
  /** By the number of a write: all writes of its volume until then. */
  readonly #contents: number[][] = [[]];
  /** By volume: what a user has put there. */
  readonly filled = new Map<string, number>();

  constructor(world: World, steps: VolumeSteps) {
    this.#world = world;
    this.#lastWrites = steps.contents;
    steps.bytesOf = (write) => (write > 0 ? DATA_BYTES : EMPTY_BYTES);
  }

  runOn(machine: Machine): void {
    const running = new Map<string, Replica>();
    machine.engine.onStart = (container) => running.set(container.id, this.#start(machine, container));
    machine.onStop = ({ id }) => {
      const replica = running.get(id);
      if (replica) replica.stoppedAt ??= this.#world.time.now;
    };
  }

  contentOf({ name }: Machine, volume: string): number[] {
    return this.#contents[this.#lastWrites.get(`${name}/${volume}`) ?? 0] ?? [];
  }

  /** A user who creates a volume also copies data into it. */
  fill(machine: Machine, volume: string): void {
    this.filled.set(volume, this.#write(machine, volume));
  }

  empty({ name }: Machine, volume: string): void {
    this.#lastWrites.delete(`${name}/${volume}`);
  }

  removeVolume(machine: Machine, volume: string): void {
    machine.engine.volumes.delete(volume);
    this.empty(machine, volume);
  }

  #write(machine: Machine, volume: string): number {
    const write = this.#contents.length;
    this.#contents.push([...this.contentOf(machine, volume), write]);
    this.#lastWrites.set(`${machine.name}/${volume}`, write);
    return write;
  }

  #start(machine: Machine, container: Container): Replica {
    const { time } = this.#world;
    const { engine } = machine;
    const { id, name, spec, state } = container;
    const [service = "", number] = name.split(".");
    const [image = "", digest = ""] = spec.image.split("@");
    const env = Object.fromEntries(spec.env.map(splitPair));
    const works = !/^(broken|deaf)/.test(image);
    const delay = image.startsWith("late") ? LATE_MS : 0;
    const volume = spec.mounts.find(({ type }) => type === "volume")?.source;
    const task = this.#world.view()?.task(spec.labels["com.docker.swarm.task.id"] ?? "");
    const formerStart = state.startedNanos;
    let start: string | undefined;
    const replica: Replica = {
      ...{ service, number: Number(number) || 0, node: machine.name, image, digest, env },
      isIsolated: spec.runtime !== "" || spec.networkMode.startsWith("container:"),
      isRebalanced: task?.madeBy?.kind === CauseKind.CAUSE_REBALANCE,
      startedAt: time.now,
      listensAt: works ? time.now + delay : Infinity,
      isRunning: () =>
        state.status === "running" &&
        state.startedNanos === (start ?? state.startedNanos) &&
        state.startedNanos !== formerStart &&
        engine.containers.get(id) === container,
    };
    queueMicrotask(() => (start = state.startedNanos));
    if (volume && works)
      replica.data = { volume, found: this.contentOf(machine, volume), wrote: this.#write(machine, volume) };
    const ports = works ? [Number(env.PORT ?? 80)] : [];
    // such an image has no EXPOSE
    if (env.PORT)
      container.mergedExposedPorts = container.mergedExposedPorts.filter((each) => each !== "80/tcp");
    engine.listen(id, delay > 0 ? [] : ports);
    if (delay > 0) time.after(delay, () => replica.isRunning() && engine.listen(id, ports));
    this.replicas.push(replica);
    return replica;
  }
}
