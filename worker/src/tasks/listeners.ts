import { isDeepStrictEqual } from "node:util";
import { elapsed, type Millis, type Timer } from "@creel/shared";
import type { Task, TaskListeners } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container, ContainerListeners } from "@creel/shared/gen/engine/v1/container.ts";
import type { RunnerEnvironment } from "./environment.ts";

/** A port that was open for less than this, such as for an FTP transfer, is not reported as stopped when it closes. */
const LASTING_MS = 10_000;
/** Delay before re-reading: the engine compares only its own samples, so it misses a change that is undone between two. */
const CONFIRM_MS = 1_500;
/** Limits on the lists, which the managers store. With more open ports, a task's listeners count as unknown. */
const MAX_PORTS = { open: 1_024, other: 32 };
/** Listeners are not reported during this time, which a normal start needs. */
const QUIET_MS = 3_000;
/** Limited because each report counts as progress. After that, a starting task's listeners count as unknown. */
const MAX_START_REPORTS = 10;

/** Keeps track of the TCP ports on which one task listens. */
export class ListenerWatch {
  readonly #env: RunnerEnvironment;
  readonly #isObserved: boolean;
  readonly #onChange: () => void;
  /** When ports were opened, except for those that were open when the task became ready. */
  #openedAt = new Map<number, Millis>();
  #container: Container | undefined;
  #current: TaskListeners | undefined;
  #reading: Promise<void> = Promise.resolve();
  #confirmation: Timer | undefined;
  #slowStart: Timer | undefined;
  #startReports = 0;
  #phase: "starting" | "running" | "ended" = "starting";

  /** `onChange` is called until `end`, from `follow` on or once the start is slow. */
  constructor(env: RunnerEnvironment, task: Task, onChange: () => void) {
    this.#env = env;
    // on the host network, the listeners would include those of all other programs
    this.#isObserved = task.jobIteration === 0 && !task.spec.hostNetwork;
    this.#current = task.status?.listeners;
    this.#onChange = onChange;
  }

  /** The listeners to report. Undefined if unknown, and in the first seconds of a start. */
  get current(): TaskListeners | undefined {
    const isSlow = this.#startReports > 0 && this.#startReports < MAX_START_REPORTS;
    return this.#isObserved && (this.#phase !== "starting" || isSlow) ? this.#current : undefined;
  }

  /** Reads the open ports of a task that is starting, unless the engine has just `found` them. */
  async read(container: Container, found?: ContainerListeners): Promise<number[]> {
    const { clock, signal } = this.#env;
    if (this.#isObserved && this.#phase === "starting")
      this.#slowStart ??= clock.after(QUIET_MS, () => signal.aborted || this.#reportStart());
    this.#container ??= container;
    if (found) this.#record(found, container);
    else await this.#read();
    return this.#current?.open ?? [];
  }

  /** Starts reporting every change. Call when the task becomes ready, or is adopted as running. */
  follow(container: Container): void {
    if (this.#phase !== "starting" || !this.#isObserved) return;
    this.#phase = "running";
    this.#slowStart?.cancel();
    if (this.#container) this.#confirmLater();
    else void this.read(container);
  }

  /** Reads the listeners again, after a possible change. */
  refresh(): void {
    if (this.#isObserved && this.#container && this.#phase !== "ended") void this.#read();
  }

  /** Stops tracking. The last listeners are retained, for comparison with the task's replacement. */
  end(): void {
    this.#phase = "ended";
    this.#slowStart?.cancel();
    this.#confirmation?.cancel();
  }

  /** Serialized, so that an earlier response cannot overwrite a later one. */
  #read(): Promise<void> {
    const { engine, calls } = this.#env;
    const container = this.#container;
    if (!container) return this.#reading;
    this.#reading = this.#reading.then(async () => {
      // the container has exited, or the engine is down and will report all containers when it is back
      const found = await calls.retry(() => engine.listeners(container.id)).catch(() => undefined);
      if (found && this.#phase !== "ended") this.#record(found, container);
    });
    return this.#reading;
  }

  #record({ open, loopback }: ContainerListeners, container: Container): void {
    const before = this.#current;
    const isRunning = this.#phase === "running";
    this.#current =
      open.length > MAX_PORTS.open
        ? undefined
        : {
            open,
            loopback: loopback.slice(0, MAX_PORTS.other),
            stopped: isRunning && before ? this.#stoppedPorts(before, new Set(open)) : [],
            exposed: exposedPorts(container).slice(0, MAX_PORTS.other),
            hasHealthCheck: Boolean(container.state?.health),
          };
    if (isDeepStrictEqual(before, this.#current)) return;
    if (isRunning) {
      this.#confirmLater();
      this.#onChange();
    } else if (this.#startReports > 0) this.#reportStart();
  }

  #reportStart(): void {
    if (++this.#startReports > MAX_START_REPORTS) return;
    this.#confirmLater();
    this.#onChange();
  }

  #stoppedPorts(before: TaskListeners, open: ReadonlySet<number>): number[] {
    const now = elapsed(this.#env.clock);
    const known = new Set([...before.open, ...before.stopped]);
    const openedAt = (port: number): Millis =>
      this.#openedAt.get(port) ?? (known.has(port) ? -Infinity : now);
    const stopped = [...known.difference(open)].filter((port) => now - openedAt(port) >= LASTING_MS);
    this.#openedAt = new Map([...open].map((port) => [port, openedAt(port)]));
    return stopped.sort((a, b) => a - b).slice(0, MAX_PORTS.other);
  }

  #confirmLater(): void {
    const { clock, signal } = this.#env;
    this.#confirmation?.cancel();
    this.#confirmation = clock.after(CONFIRM_MS, () => signal.aborted || this.refresh());
  }
}

/** The TCP ports that the container's image exposes, in ascending order. */
export function exposedPorts({ mergedExposedPorts }: Container): number[] {
  return mergedExposedPorts
    .filter((port) => /^\d+(\/tcp)?$/.test(port))
    .map((port) => Number.parseInt(port, 10))
    .sort((a, b) => a - b);
}
