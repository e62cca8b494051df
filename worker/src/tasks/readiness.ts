import { elapsed } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { policyOfTask } from "@creel/shared/policy";
import type { ProbeFailure } from "../dependencies.ts";
import type { RunnerEnvironment } from "./environment.ts";
import { exposedPorts, type ListenerWatch } from "./listeners.ts";

/** For a task whose service is known to listen. */
const SERVER_TIMEOUT_MS = 30_000;
/** For a task to listen on its published or exposed ports, which it may never do. */
const DECLARED_TIMEOUT_MS = 5_000;
/** For any other task, which may be a client that never listens. */
const UNDECLARED_TIMEOUT_MS = 300;
/** Each report counts as progress, so a task whose ports keep changing would never time out. */
const MAX_PROBE_FAILURES = 10;

/** What {@link Readiness} tells the task's runner. */
interface Runner {
  readonly listeners: ListenerWatch;
  /** It should ask again. */
  onChange(): void;
  onProbeFailure(failure: ProbeFailure): void;
}

/**
 * Whether a started task counts as running. One with a route does when the proxy gets an answer from it, however long that takes.
 * Any other does when it is healthy, listens, or has had the time to. Whether it serves a port follows from its listeners alone.
 */
export class Readiness {
  readonly #env: RunnerEnvironment;
  readonly #runner: Runner;
  readonly #ended = new AbortController();
  #route: "asked" | "answered" | "none" | undefined;
  #startedAt: number | undefined;
  #isServer: boolean | undefined;
  readonly #obstacles: string[] = [];

  constructor(env: RunnerEnvironment, runner: Runner) {
    this.#env = env;
    this.#runner = runner;
  }

  async isReady(task: Task, container: Container): Promise<boolean> {
    this.#route ??= this.#askRoute(task);
    // the listeners that are reported with the response must not be older than it
    const isAsked = this.#route === "asked";
    const open = await this.#runner.listeners.read(container);
    if (isAsked) return false;
    return (
      this.#route === "answered" ||
      container.state?.health === "healthy" ||
      this.#hasStarted(task, container, open)
    );
  }

  /** The task is stopped, or has ended. */
  end(): void {
    this.#ended.abort();
  }

  #askRoute(task: Task): "asked" | "none" {
    const { proxy, signal } = this.#env;
    // a proxy that is being adopted does not know its routes yet
    if (!proxy || !(policyOfTask(task).wantsRoutes || proxy.hasRoutes(task.serviceId))) return "none";
    const ended = AbortSignal.any([signal, this.#ended.signal]);
    const tell = (failure: ProbeFailure) => {
      const told = this.#obstacles;
      if (ended.aborted || told.at(-1) === failure.text || told.length >= MAX_PROBE_FAILURES) return;
      told.push(failure.text);
      this.#runner.onProbeFailure(failure);
    };
    void proxy.awaitAnswer(task, ended, tell).then((hasAnswered) => {
      if (ended.aborted) return;
      this.#route = hasAnswered ? "answered" : "none";
      this.#runner.onChange();
    });
    return "asked";
  }

  #hasStarted(task: Task, container: Container, open: number[]): boolean {
    const { clock, servers } = this.#env;
    const ports = task.ports.filter(({ protocol }) => protocol === "tcp").map(({ targetPort }) => targetPort);
    const mayListen = task.ports.length === 0 && task.attachments.length > 0 && task.jobIteration === 0;
    if (ports.length === 0 && !mayListen) return true;
    this.#startedAt ??= elapsed(clock);
    const waited = elapsed(clock) - this.#startedAt;
    if (waited >= UNDECLARED_TIMEOUT_MS) this.#isServer ??= servers.isServer(task.serviceId);
    const isServer = this.#isServer;
    const isDeclared = ports.length > 0 || (isServer ?? runsExposedServer(task, container));
    const timeout = isDeclared ? DECLARED_TIMEOUT_MS : UNDECLARED_TIMEOUT_MS;
    if (waited >= (isServer ? SERVER_TIMEOUT_MS : timeout)) return true;
    const awaited = waited < timeout ? ports : [];
    if (open.length > 0 && awaited.every((port) => open.includes(port))) return true;
    clock.after(Math.min(Math.max(waited / 4, 10), 200), () => this.#runner.onChange());
    return false;
  }
}

/** An image's EXPOSE describes its own command, with whatever options, and not a queue worker that shares the image. */
function runsExposedServer({ spec }: Task, container: Container): boolean {
  const { command, args } = spec.container;
  const isOwnCommand = command.length === 0 && (args[0]?.startsWith("-") ?? true);
  return isOwnCommand && exposedPorts(container).length > 0;
}
