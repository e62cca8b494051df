import { CreelError, elapsed, invalid, isCreelError, messageOf, sleep } from "@creel/shared";
import type { ContainerSpec, Task } from "@creel/shared/gen/cluster/v1/objects.ts";
import { credentialsFor, joinedServices } from "@creel/shared/stack";
import { TASK_LABEL, taskName } from "@creel/shared/task-template";
import type { CreatedContainer, StartOptions } from "../dependencies.ts";
import type { RunnerEnvironment } from "./environment.ts";
import { expandTask } from "./expansion.ts";
import { withHostPaths } from "./host-paths.ts";
import { checkLimits } from "./limits.ts";
import { neighboursOf, withNeighbours } from "./neighbours.ts";
import { createRehearsalBridge } from "./networks.ts";
import { valueKeys, withDriverSecrets, withSentFiles } from "./secret-files.ts";
import { containerSpec } from "./spec.ts";
import { checkVolumes, updateVolumeLabels } from "./volumes.ts";

const POLL_MS = 100;
/** Time allowed for the values of secrets and configs to arrive on this node. */
const SECRETS_TIMEOUT_MS = 60_000;
/** Limit on waiting for a task whose namespaces are shared, the previous task, or a client that starts the container. */
const POLL_TIMEOUT_MS = 60_000;

/** The part of the task runner that {@link Preparation} uses. */
export interface PreparationContext {
  task(): Task;
  isUnwanted(): boolean;
  /** Resolves at the next change of the task or its container. */
  nextChange(): Promise<void>;
  /** Undefined if something has to happen between the creation of the container and its start. */
  startWithCreation(): StartOptions | undefined;
}

/** Collects what a task's container needs, and creates it. Each wait ends early if the task is stopped. */
export class Preparation {
  readonly #env: RunnerEnvironment;
  readonly #run: PreparationContext;
  /** Whether the engine was asked to start the container with its creation. */
  hasAskedToStart = false;
  /** Waits for that start, unless the engine's answer was lost. */
  started: CreatedContainer["started"];

  constructor(env: RunnerEnvironment, run: PreparationContext) {
    this.#env = env;
    this.#run = run;
  }

  /** Creates the container and returns its id; undefined if the task was stopped meanwhile. `own`: one it prepared earlier. */
  async container(own?: string): Promise<string | undefined> {
    const { engine, calls } = this.#env;
    const container = this.#run.task().spec?.container;
    if (container === undefined) throw invalid("the task has no container");
    if (!(await this.#fetchImage(container)) || !(await this.#waitForSecrets(container))) return undefined;
    for (const { source } of container.mounts.filter(({ type }) => type === "image")) {
      const registryAuth = credentialsFor(source, { task: { container } });
      if (!(await this.#fetchImage({ ...container, image: source, registryAuth }))) return undefined;
    }
    await calls.retry(() => checkVolumes(engine, this.#run.task()));
    const neighbours = await this.#waitForNeighbours(container);
    if (!neighbours) return undefined;
    const { id, reuseContainer } = this.#run.task();
    const owner = reuseContainer && !own ? this.#env.ownerOf(reuseContainer, id) : undefined;
    if (!owner) return await this.#createContainer(neighbours, own);
    const hasEnded = await this.poll(
      "the previous task to stop",
      async () => owner.intent === "ended" || undefined,
    );
    return hasEnded && (await owner.handOver(() => this.#createContainer(neighbours, reuseContainer)));
  }

  async #createContainer(neighbours: Map<string, string>, reuse: string | undefined): Promise<string> {
    const { engine, calls, networks, secretsAndConfigs, files } = this.#env;
    const context = this.#env.context(this.#run.task());
    const values = await withDriverSecrets(this.#run.task(), secretsAndConfigs, this.#env.driverSecret);
    const container = this.#run.task().spec.container;
    const expand = this.#env.expandTemplates ?? expandTask;
    const own = containerSpec(context, networks, await expand(context, values));
    await calls.retry(() => checkLimits(engine, this.#run.task(), own));
    // no reason to keep the task from running
    await updateVolumeLabels(engine, own.mounts).catch((error: unknown) =>
      this.#env.logger.warn({ error: messageOf(error) }, "cannot update the labels of a volume"),
    );
    const spec = withHostPaths(
      withNeighbours(own, container, neighbours),
      container.runOptions,
      this.#env.hostPaths,
    );
    const sent = withSentFiles(this.#run.task(), spec, secretsAndConfigs);
    if (sent && !files) throw new CreelError("unsupported", { message: "this node cannot write sent files" });
    if (sent && files) spec.mounts = [...spec.mounts, ...(await calls.retry(() => files.copy(sent)))];
    if (this.#run.task().blocksOutgoing) await calls.retry(() => createRehearsalBridge(engine));
    await this.#env.networksReady?.(spec.networks.map(({ network }) => network));
    return await calls.retry(async () => {
      try {
        const start = this.#run.startWithCreation();
        this.hasAskedToStart ||= start !== undefined;
        const { id, started } = await engine.createContainer(taskName(this.#run.task()), spec, reuse, start);
        this.started = started;
        return id;
      } catch (error) {
        if (!isCreelError(error, "name_in_use")) throw error;
        // an earlier attempt may have created the container, and its response was lost
        const all = await engine.containersWithLabel(TASK_LABEL);
        const created = all.find((container) => container.spec?.labels[TASK_LABEL] === this.#run.task().id);
        if (!created) throw error;
        return created.id;
      }
    });
  }

  /** Updates the sent files in the task's volumes. */
  async fillVolumes(containerId: string, options: { dryRun: boolean }): Promise<void> {
    const { engine, calls, secretsAndConfigs, files } = this.#env;
    if (!(await this.#waitForSecrets(this.#run.task().spec.container))) return;
    const { spec } = await calls.retry(() => engine.inspectContainer(containerId));
    const sent = withSentFiles(this.#run.task(), spec, secretsAndConfigs);
    if (sent) await calls.retry(() => files!.fillVolumes(sent, options));
  }

  /** The running containers whose namespaces the task shares, by service; undefined if the task was stopped in the meantime. */
  async #waitForNeighbours(container: ContainerSpec): Promise<Map<string, string> | undefined> {
    const { engine, calls, intentOf } = this.#env;
    const services = joinedServices(container);
    if (services.length === 0) return new Map();
    return await this.poll(`a task of ${services.join(" and ")} on this node`, async () => {
      const found = neighboursOf(
        container,
        await calls.retry(() => engine.containersWithLabel(TASK_LABEL)),
        intentOf,
      );
      return found.size === services.length ? found : undefined;
    });
  }

  /** Repeats `find` until it has a result; undefined if the task was stopped in the meantime. */
  async poll<T>(what: string, find: () => Promise<T | undefined>): Promise<T | undefined> {
    const { clock } = this.#env;
    for (const end = elapsed(clock) + POLL_TIMEOUT_MS; !this.#run.isUnwanted(); await sleep(clock, POLL_MS)) {
      const found = await find();
      if (found !== undefined) return found;
      if (elapsed(clock) >= end) throw new CreelError("timeout", { what, ms: POLL_TIMEOUT_MS });
    }
    return undefined;
  }

  /** Pulls the image; false if the task was stopped in the meantime, which cancels the pull. */
  async #fetchImage({ image, registryAuth }: ContainerSpec): Promise<boolean> {
    const abort = new AbortController();
    let fetching = true;
    const fetched = this.#env.calls
      .retry(() => this.#env.engine.ensureImage(image, registryAuth, abort.signal))
      .finally(() => {
        fetching = false;
      });
    // its error is thrown where it is awaited
    fetched.catch(() => {});
    while (fetching && !this.#run.isUnwanted()) await Promise.race([fetched, this.#run.nextChange()]);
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
    const end = elapsed(clock) + SECRETS_TIMEOUT_MS;
    while (valueKeys(container).some((key) => !values.get(key))) {
      if (this.#run.isUnwanted()) return false;
      const remaining = end - elapsed(clock);
      if (remaining <= 0)
        throw new CreelError("timeout", {
          what: "the leader (secrets and configs of the task)",
          ms: SECRETS_TIMEOUT_MS,
        });
      const timer = new AbortController();
      await Promise.race([this.#run.nextChange(), values.nextUpdate, sleep(clock, remaining, timer.signal)]);
      timer.abort();
    }
    return true;
  }
}
