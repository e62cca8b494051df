import { type Clock, CreelError, isCreelError, type Logger, messageOf, sleep } from "@creel/shared";
import {
  type ContainerSpec,
  type Task,
  TaskState,
  type TaskStatus,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Container, ContainerState } from "@creel/shared/gen/engine/v1/container.ts";
import { type TemplateContext, taskName } from "@creel/shared/task-template";
import type { Engine } from "../ports.ts";
import type { NetworkKinds } from "./networks.ts";
import { readinessCheck } from "./readiness.ts";
import { secretAndConfigFiles, secretAndConfigKeys } from "./secret-files.ts";
import type { SecretsAndConfigs } from "./secrets-and-configs.ts";
import { containerSpec, graceSeconds, isLoadBalanced } from "./spec.ts";

/** Time between the removal of a task's endpoint from all load balancers and its stop signal. */
const DRAIN_MS = 500;
/** The exit code of a process that was killed with SIGKILL. */
const SIGKILLED = 137;
/** The managers receive at most this many characters of a health check's output. */
const MAX_HEALTH_OUTPUT = 200;
/** Errors of calls while the engine restarts or hangs; such calls are retried. */
const TRANSIENT_ERRORS = ["engine_unavailable", "engine_unresponsive", "remote_unreachable"] as const;

/** States of containers that do not run any more. */
const ENDED: ReadonlySet<string> = new Set(["exited", "dead"]);
/** For the values of secrets and configs to arrive on this node. */
const SECRETS_TIMEOUT_MS = 60_000;

/** What {@link TaskRunner} works with. */
export interface TaskEnvironment {
  engine: Engine;
  clock: Clock;
  logger: Logger;
  context(task: Task): TemplateContext;
  networks: NetworkKinds;
  /** Rejects with the cause if one of these networks does not work on this node. */
  networksReady?(ids: string[]): Promise<void>;
  secretsAndConfigs: SecretsAndConfigs;
  report(taskId: string, status: TaskStatus): void;
  /** Sends the node's description to the managers if it has changed. */
  describeNode(): Promise<void>;
}

/**
 * Runs one task: prepares, starts, watches and stops its container. The task's state only moves forward, and each new state
 * is reported. `update` changes the desired state.
 */
export class TaskRunner {
  readonly #env: TaskEnvironment;
  #task: Task;
  #state: TaskState;
  #containerId: string;
  #pid = 0;
  #removed = false;
  #changed: () => void = () => {};
  #stopping: Promise<void> | undefined;
  /** Whether the task's container had ended before the worker's start. */
  readonly hadEnded: boolean;
  /** Resolves when the task has ended and its final status is reported. */
  readonly done: Promise<void>;

  /** `container`: the task's container, if it exists from before the worker's start. */
  constructor(env: TaskEnvironment, task: Task, container: Container | undefined) {
    this.#env = env;
    this.#task = task;
    this.#state = task.status?.state ?? TaskState.TASK_STATE_ASSIGNED;
    this.#containerId = container?.id ?? "";
    this.hadEnded = ENDED.has(container?.state?.status ?? "");
    this.done = this.#run(container);
  }

  get containerId(): string {
    return this.#containerId;
  }

  /** The managers have changed the task, for example its desired state. */
  update(task: Task): void {
    this.#task = task;
    this.#changed();
  }

  /** The container's state or health may have changed. */
  onContainerChange(): void {
    this.#changed();
  }

  /** Stops the task and removes its container. */
  async remove(): Promise<void> {
    this.#removed = true;
    this.#changed();
    await this.done;
    if (this.#containerId !== "") await this.#removeContainer();
  }

  get #desiredState(): TaskState {
    return this.#removed ? TaskState.TASK_STATE_REMOVE : this.#task.desiredState;
  }

  async #run(existing: Container | undefined): Promise<void> {
    try {
      if (this.#state > TaskState.TASK_STATE_RUNNING) return;
      if (
        existing === undefined &&
        this.#state > TaskState.TASK_STATE_READY &&
        this.#desiredState <= TaskState.TASK_STATE_RUNNING
      ) {
        this.#report(TaskState.TASK_STATE_FAILED, "failed", "the task's container no longer exists");
        return;
      }
      if (existing === undefined && !(await this.#prepare())) return;
      if (!(await this.#start(existing))) return;
      await this.#watch();
    } catch (error) {
      this.#log("error", { error: messageOf(error) }, "a task failed unexpectedly");
      this.#report(TaskState.TASK_STATE_FAILED, "failed", messageOf(error));
    }
  }

  /** Brings the task to READY; false if it ended instead. */
  async #prepare(): Promise<boolean> {
    const { engine } = this.#env;
    if (this.#desiredState > TaskState.TASK_STATE_RUNNING) {
      this.#report(TaskState.TASK_STATE_SHUTDOWN, "shutdown before it was prepared");
      return false;
    }
    this.#report(TaskState.TASK_STATE_ACCEPTED, "accepted");
    this.#report(TaskState.TASK_STATE_PREPARING, "preparing");
    try {
      const container = this.#task.spec?.container;
      if (container === undefined)
        throw new CreelError("invalid_parameter", { message: "the task has no container" });
      if (!(await this.#fetchImage(container)) || !(await this.#waitForSecrets(container))) {
        this.#report(TaskState.TASK_STATE_SHUTDOWN, "shutdown before it was prepared");
        return false;
      }
      const context = this.#env.context(this.#task);
      const spec = containerSpec(
        context,
        this.#env.networks,
        secretAndConfigFiles(context, this.#env.secretsAndConfigs),
      );
      await this.#env.networksReady?.(spec.networks.map(({ network }) => network));
      this.#containerId = await this.#retry(() => engine.createContainer(taskName(this.#task), spec));
    } catch (error) {
      this.#report(TaskState.TASK_STATE_REJECTED, "preparing", messageOf(error));
      return false;
    }
    const { mounts = [] } = this.#task.spec?.container ?? {};
    // The managers have to know where a new volume is before its task runs.
    if (mounts.some(({ type, source }) => type === "volume" && source !== ""))
      await this.#env.describeNode().catch(() => {});
    this.#report(TaskState.TASK_STATE_READY, "prepared");
    return true;
  }

  /** Pulls the image; false if the task was stopped in the meantime, which cancels the pull. */
  async #fetchImage({ image, registryAuth }: ContainerSpec): Promise<boolean> {
    const abort = new AbortController();
    let fetching = true;
    const fetched = this.#retry(() =>
      this.#env.engine.ensureImage(image, registryAuth, abort.signal),
    ).finally(() => {
      fetching = false;
    });
    fetched.catch(() => {});
    while (fetching && this.#desiredState <= TaskState.TASK_STATE_RUNNING)
      await Promise.race([fetched, this.#nextChange()]);
    if (!fetching) {
      await fetched;
      return true;
    }
    abort.abort();
    return false;
  }

  /** Waits for the task's secrets and configs, which may arrive after it; false if the task was stopped in the meantime. */
  async #waitForSecrets(container: ContainerSpec): Promise<boolean> {
    const { clock, secretsAndConfigs: values } = this.#env;
    const end = clock.now() + SECRETS_TIMEOUT_MS;
    while (secretAndConfigKeys(container).some((key) => !values.get(key))) {
      if (this.#desiredState > TaskState.TASK_STATE_RUNNING) return false;
      const remaining = end - clock.now();
      if (remaining <= 0)
        throw new CreelError("timeout", {
          what: "the leader (secrets and configs of the task)",
          ms: SECRETS_TIMEOUT_MS,
        });
      const timer = new AbortController();
      await Promise.race([this.#nextChange(), values.nextUpdate, sleep(clock, remaining, timer.signal)]);
      timer.abort();
    }
    return true;
  }

  /** Starts the container once the managers allow it; false if the task ended instead. */
  async #start(existing: Container | undefined): Promise<boolean> {
    const { engine } = this.#env;
    while (this.#desiredState < TaskState.TASK_STATE_RUNNING) await this.#nextChange();
    if (this.#desiredState > TaskState.TASK_STATE_RUNNING) {
      if (existing?.state?.status === "running") await this.#stop();
      else await this.#removeIfSecrets();
      this.#report(TaskState.TASK_STATE_SHUTDOWN, "shutdown before it was started");
      return false;
    }
    const status = existing?.state?.status ?? "created";
    if (status === "created") {
      this.#report(TaskState.TASK_STATE_STARTING, "starting");
      try {
        await this.#retry(() => engine.startContainer(this.#containerId));
      } catch (error) {
        if (!isCreelError(error, "not_modified")) {
          await this.#removeIfSecrets();
          this.#report(TaskState.TASK_STATE_FAILED, "starting", messageOf(error));
          return false;
        }
      }
    }
    return true;
  }

  /** Observes the running container until it exits. */
  async #watch(): Promise<void> {
    const { engine } = this.#env;
    let ended: { exitCode: number; error: string } | undefined;
    const wait = this.#retry(() => engine.waitContainer(this.#containerId), 0).then(
      (result) => {
        ended = result;
        this.#changed();
      },
      (error: unknown) => {
        ended = { exitCode: -1, error: messageOf(error) };
        this.#changed();
      },
    );
    while (ended === undefined) {
      const change = this.#nextChange();
      if (this.#desiredState > TaskState.TASK_STATE_RUNNING) {
        this.#stopping ??= this.#stop();
        await Promise.race([change, wait]);
        continue;
      }
      await this.#checkContainer();
      if (ended === undefined && this.#desiredState <= TaskState.TASK_STATE_RUNNING)
        await Promise.race([change, wait]);
    }
    await this.#stopping;
    const { exitCode, error } = ended as { exitCode: number; error: string };
    this.#finish({ exitCode, error: error || (await this.#oomError(exitCode)) });
  }

  /** "out of memory" if the kernel killed the container for exceeding its memory limit; otherwise, or if unknown, empty. */
  async #oomError(exitCode: number): Promise<string> {
    if (exitCode !== SIGKILLED) return "";
    const container = await this.#env.engine.inspectContainer(this.#containerId).catch(() => undefined);
    return container?.state?.oomKilled ? "out of memory" : "";
  }

  /** Reports the task as RUNNING once its container is ready, and stops it when it becomes unhealthy. */
  async #checkContainer(): Promise<void> {
    const container = await this.#retry(() => this.#env.engine.inspectContainer(this.#containerId));
    const state = container.state;
    if (state?.status !== "running") return;
    this.#pid = state.pid;
    if (state.health === "unhealthy") {
      this.#stopping ??= this.#stopUnhealthy(state);
    } else if (state.health !== "starting" && this.#state < TaskState.TASK_STATE_RUNNING) {
      if (state.health === "healthy" || (await this.#isListening()))
        this.#report(TaskState.TASK_STATE_RUNNING, "started");
    }
  }

  #startedAt = 0;

  /** Whether a task without a health check accepts connections, or has had enough time to. */
  async #isListening(): Promise<boolean> {
    const { ports, timeoutMs: patience } = readinessCheck(this.#task);
    if (patience === 0) return true;
    const { clock, engine } = this.#env;
    this.#startedAt ||= clock.now();
    const waited = clock.now() - this.#startedAt;
    if (waited >= patience) return true;
    // an error counts as not listening, so that the timeout applies
    if (await this.#retry(() => engine.isListening(this.#containerId, ports)).catch(() => false)) return true;
    clock.after(Math.min(Math.max(waited / 4, 10), 200), () => this.#changed());
    return false;
  }

  #unhealthy = "";

  /** Reports the task as unhealthy first, which removes it from all load balancers. */
  #stopUnhealthy({ health, healthLog }: ContainerState): Promise<void> {
    const output = healthLog.at(-1)?.output.trim().split("\n")[0]?.slice(0, MAX_HEALTH_OUTPUT) ?? "";
    const err = `${health} container${output === "" ? "" : `: ${output}`}`;
    if (this.#state === TaskState.TASK_STATE_RUNNING) this.#report(this.#state, "unhealthy", err);
    return this.#stop(err);
  }

  async #stop(unhealthy = ""): Promise<void> {
    this.#unhealthy = unhealthy;
    if (isLoadBalanced(this.#task) && this.#state === TaskState.TASK_STATE_RUNNING && unhealthy === "") {
      await sleep(this.#env.clock, DRAIN_MS);
    }
    try {
      await this.#retry(() => this.#env.engine.stopContainer(this.#containerId, graceSeconds(this.#task)));
    } catch (error) {
      if (isCreelError(error, "not_modified") || isCreelError(error, "no_such_container")) return;
      this.#log("warn", { error: messageOf(error) }, "could not stop the task's container; retrying");
      await sleep(this.#env.clock, 1000);
      this.#stopping = undefined;
      this.#changed();
    }
  }

  #finish(result: { exitCode: number; error: string }): void {
    const { exitCode } = result;
    if (this.#unhealthy !== "") {
      this.#report(TaskState.TASK_STATE_FAILED, "failed", exitText(exitCode, this.#unhealthy), exitCode);
    } else if (this.#desiredState > TaskState.TASK_STATE_RUNNING) {
      this.#report(TaskState.TASK_STATE_SHUTDOWN, "shutdown", "", exitCode);
    } else if (exitCode === 0 && result.error === "") {
      this.#report(TaskState.TASK_STATE_COMPLETE, "finished", "", 0);
    } else {
      this.#report(TaskState.TASK_STATE_FAILED, "failed", exitText(exitCode, result.error), exitCode);
    }
  }

  #report(state: TaskState, message: string, err = "", exitCode = 0): void {
    if (state < this.#state) return;
    this.#state = state;
    const level = state >= TaskState.TASK_STATE_FAILED ? "info" : "debug";
    this.#log(level, { state, error: err, container: this.#containerId }, message);
    this.#env.report(this.#task.id, {
      state,
      timestamp: this.#env.clock.now(),
      message,
      err,
      containerId: this.#containerId,
      pid: state === TaskState.TASK_STATE_RUNNING ? this.#pid : 0,
      exitCode,
      hostPorts: this.#task.ports.filter((port) => port.publishMode === "host"),
    });
  }

  /** Removes a container that was never started if it has secrets: the engine deletes secrets only when a container exits. */
  async #removeIfSecrets(): Promise<void> {
    if (secretAndConfigKeys(this.#task.spec!.container!).length > 0) await this.#removeContainer();
  }

  #log(level: "debug" | "info" | "warn" | "error", fields: object, message: string): void {
    const { id, serviceName } = this.#task;
    this.#env.logger[level]({ task: id, service: serviceName, ...fields }, message);
  }

  async #removeContainer(): Promise<void> {
    try {
      await this.#retry(() => this.#env.engine.removeContainer(this.#containerId));
    } catch (error) {
      if (!isCreelError(error, "no_such_container")) {
        this.#log("warn", { error: messageOf(error) }, "could not remove the task's container");
      }
    }
  }

  /** Resolves at the next change of the task or its container. */
  #nextChange(): Promise<void> {
    return new Promise((resolve) => {
      this.#changed = resolve;
    });
  }

  /** Retries a call while the engine is unavailable, for example during its restart, for at most `limit` ms (0: for ever). */
  async #retry<T>(call: () => Promise<T>, limit = 60_000): Promise<T> {
    const { clock } = this.#env;
    let since = clock.now();
    for (;;) {
      const start = clock.now();
      try {
        return await call();
      } catch (error) {
        const isTransient = TRANSIENT_ERRORS.some((code) => isCreelError(error, code));
        // a call that took this long shows that the engine was available until now
        if (clock.now() - start > limit) since = clock.now();
        if (!isTransient || (limit > 0 && clock.now() - since > limit)) throw error;
        await sleep(clock, 200);
      }
    }
  }
}

/** The error of a task whose process has ended, as in Docker. */
function exitText(exitCode: number, cause: string): string {
  const exit = `task: non-zero exit (${exitCode})`;
  return cause === "" ? exit : `${exit}: ${cause}`;
}
