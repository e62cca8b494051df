import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { routeLabels } from "@creel/shared/route-labels";
import type { Obstacle } from "../dependencies.ts";
import type { RunnerEnvironment } from "./environment.ts";

/** For a task to listen on its published ports, which it may never do. */
const PUBLISHED_TIMEOUT_MS = 5_000;
/** For a task without published ports, which may be a client that never listens. */
const UNPUBLISHED_TIMEOUT_MS = 300;
/** Each report counts as progress, so a task whose ports keep changing would never time out. */
const MAX_OBSTACLES = 10;

/** What {@link Readiness} tells the task's runner. */
interface Runner {
  /** It should ask again. */
  onChange(): void;
  onObstacle(obstacle: Obstacle): void;
}

/**
 * Whether a started task may get connections. One with a route may when the proxy gets an answer from it, however long that takes.
 * Any other may when it is healthy, listens, or has had the time to.
 */
export class Readiness {
  readonly #env: RunnerEnvironment;
  readonly #runner: Runner;
  readonly #ended = new AbortController();
  #route: "asked" | "answered" | "none" | undefined;
  #startedAt = 0;
  readonly #obstacles: string[] = [];

  constructor(env: RunnerEnvironment, runner: Runner) {
    this.#env = env;
    this.#runner = runner;
  }

  async isReady(task: Task, containerId: string, isHealthy: boolean): Promise<boolean> {
    this.#route ??= this.#askRoute(task);
    if (this.#route !== "none") return this.#route === "answered";
    return isHealthy || (await this.#isListening(task, containerId));
  }

  /** The task is stopped, or has ended. */
  end(): void {
    this.#ended.abort();
  }

  #askRoute(task: Task): "asked" | "none" {
    const { proxy, signal } = this.#env;
    // a proxy that is being adopted does not know its routes yet
    const hasLabels = Object.keys(routeLabels({ labels: task.serviceLabels, task: task.spec })).length > 0;
    if (!proxy || !(hasLabels || proxy.hasRoutes(task.serviceId))) return "none";
    const ended = AbortSignal.any([signal, this.#ended.signal]);
    const tell = (obstacle: Obstacle) => {
      const told = this.#obstacles;
      if (ended.aborted || told.at(-1) === obstacle.text || told.length >= MAX_OBSTACLES) return;
      told.push(obstacle.text);
      this.#runner.onObstacle(obstacle);
    };
    void proxy.awaitAnswer(task, ended, tell).then((hasAnswered) => {
      if (ended.aborted) return;
      this.#route = hasAnswered ? "answered" : "none";
      this.#runner.onChange();
    });
    return "asked";
  }

  async #isListening(task: Task, containerId: string): Promise<boolean> {
    const { clock, engine, calls } = this.#env;
    const ports = task.ports.filter(({ protocol }) => protocol === "tcp").map(({ targetPort }) => targetPort);
    const mayListen = task.ports.length === 0 && task.attachments.length > 0 && task.jobIteration === 0;
    const timeoutMs = ports.length > 0 ? PUBLISHED_TIMEOUT_MS : mayListen ? UNPUBLISHED_TIMEOUT_MS : 0;
    this.#startedAt ||= clock.now();
    const waited = clock.now() - this.#startedAt;
    if (waited >= timeoutMs) return true;
    // an error counts as not listening, so that the timeout applies
    if (await calls.retry(() => engine.isListening(containerId, ports)).catch(() => false)) return true;
    clock.after(Math.min(Math.max(waited / 4, 10), 200), () => this.#runner.onChange());
    return false;
  }
}
