import { elapsed } from "@creel/shared";
import type { Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container } from "@creel/shared/gen/engine/v1/container.ts";
import type { Started } from "@creel/shared/gen/engine/v1/engine.ts";
import { policyOfTask } from "@creel/shared/policy";
import type { ProbeFailure } from "../dependencies.ts";
import type { RunnerEnvironment } from "./environment.ts";
import { exposedPorts, type ListenerWatch } from "./listeners.ts";

/** How long to wait for published or exposed ports, on which a task may never listen. */
const DECLARED_TIMEOUT_MS = 5_000;
/** How long to wait for any other task, which may be a client that never listens. */
const UNDECLARED_TIMEOUT_MS = 300;
/** Each report counts as progress, so a task whose ports keep changing would never time out. */
const MAX_PROBE_FAILURES = 10;

/** Callbacks into the task's runner. */
interface Runner {
  readonly listeners: ListenerWatch;
  /** Signals that `isReady` should be called again. */
  onChange(): void;
  onProbeFailure(failure: ProbeFailure): void;
}

/**
 * Decides when the node reports a started task as running. A task with a route must respond to an HTTP probe, however long that
 * takes. Any other task must be healthy, listen, or reach a timeout. The leader then also requires its predecessor's ports.
 */
export class Readiness {
  readonly #env: RunnerEnvironment;
  readonly #runner: Runner;
  readonly #ended = new AbortController();
  #probeState: "pending" | "responded" | "none" | undefined;
  #startedAt: number | undefined;
  readonly #reportedFailures: string[] = [];

  constructor(env: RunnerEnvironment, runner: Runner) {
    this.#env = env;
    this.#runner = runner;
  }

  /** `seen`: what the engine has just found at the start. */
  async isReady(task: Task, container: Container, seen?: Started): Promise<boolean> {
    this.#probeState ??= this.#startProbe(task);
    // read the probe state first, so that the listeners reported with a success are not older than it
    const isProbing = this.#probeState === "pending";
    const open = await this.#runner.listeners.read(container, seen?.listeners);
    if (isProbing) return false;
    return (
      this.#probeState === "responded" ||
      container.state?.health === "healthy" ||
      this.#hasStarted(task, container, open, seen?.waitedMs ?? 0)
    );
  }

  /** Cancels the probe when the task is stopped or has exited. */
  end(): void {
    this.#ended.abort();
  }

  #startProbe(task: Task): "pending" | "none" {
    const { proxy, signal } = this.#env;
    // a proxy that is being adopted does not know its routes yet
    if (!proxy || !(policyOfTask(task).wantsRoutes || proxy.hasRoutes(task.serviceId))) return "none";
    const ended = AbortSignal.any([signal, this.#ended.signal]);
    const onFailure = (failure: ProbeFailure) => {
      const reported = this.#reportedFailures;
      if (ended.aborted || reported.at(-1) === failure.text || reported.length >= MAX_PROBE_FAILURES) return;
      reported.push(failure.text);
      this.#runner.onProbeFailure(failure);
    };
    void proxy.waitForResponse(task, ended, onFailure).then((hasResponded) => {
      if (ended.aborted) return;
      this.#probeState = hasResponded ? "responded" : "none";
      this.#runner.onChange();
    });
    return "pending";
  }

  #hasStarted(task: Task, container: Container, open: number[], waitedMs: number): boolean {
    const { clock } = this.#env;
    if (!awaitsListener(task)) return true;
    const ports = task.ports.filter(({ protocol }) => protocol === "tcp").map(({ targetPort }) => targetPort);
    this.#startedAt ??= elapsed(clock) - waitedMs;
    const waited = elapsed(clock) - this.#startedAt;
    const isDeclared = ports.length > 0 || runsExposedServer(task, container);
    if (waited >= (isDeclared ? DECLARED_TIMEOUT_MS : UNDECLARED_TIMEOUT_MS)) return true;
    if (open.length > 0 && ports.every((port) => open.includes(port))) return true;
    clock.after(Math.min(Math.max(waited / 4, 10), 200), () => this.#runner.onChange());
    return false;
  }
}

/** Whether the task publishes a TCP port, or may be a server for other tasks. */
export function awaitsListener({ ports, attachments, jobIteration }: Task): boolean {
  if (ports.length > 0) return ports.some(({ protocol }) => protocol === "tcp");
  return attachments.length > 0 && jobIteration === 0;
}

/** An image's EXPOSE describes its own command, with whatever options, and not a queue worker that shares the image. */
function runsExposedServer({ spec }: Task, container: Container): boolean {
  const { command, args } = spec.container;
  const isOwnCommand = command.length === 0 && (args[0]?.startsWith("-") ?? true);
  return isOwnCommand && exposedPorts(container).length > 0;
}
