// Scripted programs for the containers of a simulated cluster, and what an observer on its machines sees of them.
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { dataMounts } from "@creel/shared/mount-kinds";
import type { SimulatedEngine } from "../src/engine.ts";
import type { World } from "../src/world.ts";

/** A health check uses up its retries after this many seconds. */
const RETRIES_SECONDS = 30;
const TICK_MS = 250;

/** All times are seconds from the container's start. */
export interface Program {
  /** When it opens each port. */
  opens?: Record<number, number>;
  /** Ports on localhost, until they are opened. */
  local?: number[];
  /** When its health check, if it has one, begins to pass. The default is at once. */
  healthyAt?: number;
  exitsAt?: number;
  /** When it first writes to its volumes. */
  writesAt?: number;
}

/** One start of a container. */
export interface Run {
  name: string;
  service: string;
  image: string;
  isRunning: boolean;
  /** It was stopped before its health check passed. */
  wasInterrupted: boolean;
}

/** Runs the program that a container's image names, as `app:NAME`. */
export class Programs {
  readonly runs: Run[] = [];
  readonly #world: World;
  readonly #writes = new Map<string, number>();

  constructor(world: World, programs: Record<string, Program>) {
    this.#world = world;
    for (const { engine } of world.machines) {
      engine.onStart = (container) => {
        const image = /:(\w+)/.exec(container.spec.image)?.[1] ?? "";
        this.#run(engine, container, image, programs[image] ?? {});
      };
      engine.isDataUnchanged = ({ spec }, since) =>
        dataMounts(spec.mounts).every(({ source }) => (this.#writes.get(source) ?? 0) < since);
    }
  }

  /** The distinct images of a service's running containers. */
  running(service: string): string {
    const images = this.runs
      .filter((run) => run.isRunning && run.service === service)
      .map(({ image }) => image);
    return [...new Set(images)].sort().join(" ");
  }

  /** Whether any container listens on the port. */
  isOpen(port: number): boolean {
    return this.#world.machines.some(({ engine }) =>
      engine.containers
        .values()
        .some(({ id, state }) => state.status === "running" && engine.listenersOf(id).open.includes(port)),
    );
  }

  #run(engine: SimulatedEngine, container: Container, image: string, program: Program): void {
    const { id, name, spec, state } = container;
    const { opens = {}, local = [], healthyAt = 0, exitsAt = Infinity, writesAt = Infinity } = program;
    const { time } = this.#world;
    const service = name.split(".")[0]?.replace(/^shop_/, "") ?? "";
    const run = { name, service, image, isRunning: true, wasInterrupted: false };
    this.runs.push(run);
    const startedAt = time.now;
    let [ports, hasWritten] = ["none", false];
    const tick = (): void => {
      const age = (time.now - startedAt) / 1000;
      const isCurrent = age === 0 || (state.status === "running" && engine.containers.get(id) === container);
      if (!isCurrent || age >= exitsAt) {
        Object.assign(run, { isRunning: false, wasInterrupted: !isCurrent && age < healthyAt });
        if (isCurrent) engine.exit(id, 127);
        return;
      }
      const open = Object.entries(opens).flatMap(([port, at]) => (age >= at ? Number(port) : []));
      if (ports !== open.join())
        engine.listen(
          id,
          open,
          local.filter((port) => !open.includes(port)),
        );
      ports = open.join();
      const health = age > healthyAt ? "healthy" : age < RETRIES_SECONDS ? "starting" : "unhealthy";
      if (spec.healthcheck && state.health !== health) engine.setHealth(id, health);
      if (age >= writesAt && !hasWritten)
        for (const { source } of dataMounts(spec.mounts)) this.#writes.set(source, time.now);
      hasWritten ||= age >= writesAt;
      time.after(TICK_MS, tick);
    };
    tick();
  }
}
