// Transfers a replica's writable layer and host name from Docker's container to Creel's, and back. Both engines store the layer
// in an overlayfs upper directory, so a copy includes deletions and excludes volumes.
//
// The files pass through a staging directory per replica:
// - `stage` copies them from Docker.
// - The next container to start receives them, and is recorded as the `heir`.
// - `hold` marks the current container, so that its files are staged again before it is removed.
// - `returnToDocker` replaces Docker's layer with the staged files.
// - `release` deletes them.

import { readdirSync, readFileSync } from "node:fs";
import { mkdir, rename } from "node:fs/promises";
import { dirname, join } from "node:path";
import { syncDirectory, writeDurably } from "@creel/shared/durable-file";
import type { MigratedLayer } from "@creel/shared/gen/cluster/v1/docker.ts";
import type { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { digestOf } from "@creel/shared/image-reference";
import { pathExists } from "@creel/shared/local-files";
import { removeTree } from "@creel/shared/remove-tree";
import type { Engine } from "../dependencies.ts";
import { changesOf } from "../volumes/changes.ts";
import { applyChanges } from "../volumes/copy.ts";
import { permanentError, type StepContext } from "../volumes/environment.ts";
import { flush } from "../volumes/programs.ts";
import { rsyncLocally } from "../volumes/rsync.ts";
import { LONG_TIMEOUT_MS } from "./client.ts";

const TASK_NAME = "com.docker.swarm.task.name";
/** These attributes refer to the other engine's directories. rsync copies ACLs by other means. */
const FILTERS = ["trusted.overlay.origin", "trusted.overlay.uuid", "security.selinux", "system.*"].map(
  (name) => `--filter=-x ${name}`,
);

type Environment = Pick<StepContext, "engine" | "dir" | "clock">;

/** The persisted state of one replica's layer transfer. */
interface Handover {
  hostname: string;
  /** The digest of the image that the files belong to. */
  image: string;
  /** Whether the next container will receive the host name and the staged files. */
  isWaiting: boolean;
  /** While a migration from Docker is under way: when its first pass began. */
  stagedAt?: number | undefined;
  /** Id of the container that received the staged files. */
  heir?: string | undefined;
  /** Id of the container whose files will be returned to Docker. */
  held?: string | undefined;
}

/** SERVICE.SLOT */
const replicaOf = ({ labels }: ContainerSpec): string => (labels[TASK_NAME] ?? "").replace(/\.[^.]*$/, "");

const instances = new WeakMap<Environment["engine"], MigratedLayers>();

/** Manages this node's layer transfers. All methods are idempotent, so they can be retried after a crash. */
export class MigratedLayers {
  readonly #env: Environment;
  readonly #dir: string;
  readonly #handovers = new Map<string, Handover>();
  readonly #queues = new Map<string, Promise<unknown>>();

  private constructor(env: Environment) {
    this.#env = env;
    this.#dir = join(env.dir, "docker-layers");
    for (const replica of pathExists(this.#dir) ? readdirSync(this.#dir) : []) {
      const path = this.#path(replica, "handover.json");
      if (pathExists(path)) this.#handovers.set(replica, JSON.parse(readFileSync(path, "utf8")));
    }
  }

  /** A migration's steps and the node's tasks share one instance. */
  static of({ engine, dir, clock }: Environment): MigratedLayers {
    return instances.getOrInsertComputed(engine, () => new MigratedLayers({ engine, dir, clock }));
  }

  /** Wraps the engine, so that creating, starting and removing task containers performs pending transfers. */
  attach(engine: Engine): Engine {
    return {
      ...engine,
      // files are transferred between a container's creation and its start
      createContainer: (name, spec, reuse, start) =>
        engine.createContainer(
          name,
          this.#withHostname(spec, reuse),
          reuse,
          this.#handovers.has(replicaOf(spec)) ? undefined : start,
        ),
      startContainer: (id, start) => this.#start(id, () => engine.startContainer(id, start)),
      removeContainer: async (id) => {
        await this.#beforeRemoval(id);
        await engine.removeContainer(id);
      },
    };
  }

  /** Runs one copy pass from Docker's layer. `last` marks the final pass, after Docker's container has stopped. */
  stage(context: StepContext, layer: MigratedLayer, image: string, last: boolean): Promise<void> {
    const { replica, path, hostname } = layer;
    return this.#withLock(replica, async () => {
      const files = this.#path(replica, "files");
      const at = context.clock.now();
      if (!last) {
        await this.#forget(replica);
        await this.#record(replica, { hostname, image, isWaiting: false, stagedAt: at });
      }
      const stagedAt = this.#handovers.get(replica)?.stagedAt ?? 0;
      if (path) {
        await mkdir(files, { recursive: true });
        const changes = await changesOf(context, path, { changedSince: last ? stagedAt : 0, last, at });
        await applyChanges(context, changes, files, (options) =>
          rsyncLocally(context, { volume: path, last }, [...FILTERS, ...options], path, files),
        );
      }
      if (last) await this.#record(replica, { hostname, image, isWaiting: true, stagedAt });
    });
  }

  /** Marks the replica's current container as held, if it uses the same image as Docker's. */
  hold({ replica, hostname }: MigratedLayer, image: string): Promise<void> {
    return this.#withLock(replica, async () => {
      if (this.#handovers.get(replica)?.held) return;
      const { containers } = await this.#env.engine.containers.list({ all: true, labels: {} });
      const current = containers
        .filter(({ spec }) => replicaOf(spec) === replica && digestOf(spec.image) === image)
        .sort((a, b) => Number(b.createdNanos) - Number(a.createdNanos));
      const held = (current.find(({ state }) => state.status === "running") ?? current[0])?.id;
      const { heir, isWaiting } = this.#handovers.get(replica) ?? {};
      if (held && !isWaiting) await this.#record(replica, { hostname, image, heir, held, isWaiting: false });
    });
  }

  /** Copies the held container's files into Docker's stopped container, whose previous layer is retained under `suffix`. */
  returnToDocker({ replica, path }: MigratedLayer, suffix: string, signal: AbortSignal): Promise<void> {
    return this.#withLock(replica, async () => {
      const { held, heir } = this.#handovers.get(replica) ?? {};
      const [files, next, former] = [this.#path(replica, "files"), `${path}.creel`, `${path}.${suffix}`];
      if (!held) return;
      await this.#save(replica);
      if (!pathExists(former)) {
        await removeTree(next);
        if (held === heir) await this.#copy(files, next, [`--link-dest=${files}`], signal);
        else {
          // Merge into Docker's layer: a later container lacks the files that Compose added, and has empty config mount points.
          await this.#copy(path, next, [], signal);
          for (const option of ["--ignore-existing", "--min-size=1"])
            await this.#copy(files, next, [option], signal);
        }
        await rename(path, former);
      }
      if (!pathExists(path)) await rename(next, path);
      syncDirectory(dirname(path));
    });
  }

  /** Ends the handover. With `keepsFiles`, staged files stay for the stack's next deployment. Returns whether any were waiting. */
  release({ replica }: MigratedLayer, keepsFiles: boolean): Promise<boolean> {
    return this.#withLock(replica, async () => {
      const handover = this.#handovers.get(replica);
      if (handover && (handover.isWaiting ? keepsFiles : handover.heir))
        await this.#record(replica, { ...handover, held: undefined, stagedAt: undefined });
      else await this.#forget(replica);
      return handover?.isWaiting ?? false;
    });
  }

  #withHostname(spec: ContainerSpec, reuse: string | undefined): ContainerSpec {
    const handover = this.#handovers.get(replicaOf(spec));
    const inherits = handover && (handover.isWaiting || (reuse && reuse === handover.heir));
    return inherits && spec.hostname === "" ? { ...spec, hostname: handover.hostname } : spec;
  }

  async #start<T>(id: string, start: () => Promise<T>): Promise<T> {
    if (!this.#handovers.values().some(({ isWaiting }) => isWaiting)) return await start();
    const { spec } = await this.#env.engine.containers.inspect({ id });
    const replica = replicaOf(spec);
    return await this.#withLock(replica, async () => {
      const handover = this.#handovers.get(replica);
      if (!handover?.isWaiting || handover.held) return await start();
      const files = this.#path(replica, "files");
      if (handover.heir !== id && pathExists(files) && digestOf(spec.image) === handover.image)
        await this.#copy(files, await this.#layerOf(id), [`--link-dest=${files}`]);
      // a failed deployment may remove the container before the rollback begins
      const held = handover.stagedAt && pathExists(files) ? id : undefined;
      // recorded before the start, so that a retry never overwrites the container's own writes
      await this.#record(replica, { ...handover, heir: id, held, isWaiting: false });
      const started = await start().catch(async (error: unknown) => {
        // either another container will follow, or this one is running and only the response was lost
        await this.#record(replica, { ...handover, heir: id });
        throw error;
      });
      await removeTree(files);
      return started;
    });
  }

  async #beforeRemoval(id: string): Promise<void> {
    const [replica] = this.#handovers.entries().find(([, { held, heir }]) => (held ?? heir) === id) ?? [];
    if (replica === undefined) return;
    await this.#withLock(replica, async () => {
      const { held, isWaiting } = this.#handovers.get(replica) ?? {};
      if (held === id) await this.#save(replica);
      else if (!held && !isWaiting) await this.#forget(replica);
    });
  }

  /** Stages the files of the held container, which has stopped. */
  async #save(replica: string): Promise<void> {
    const handover = this.#handovers.get(replica);
    if (!handover?.held || handover.isWaiting) return;
    const layer = await this.#layerOf(handover.held);
    await this.#copy(layer, this.#path(replica, "files"), ["--delete", `--link-dest=${layer}`]);
    await this.#record(replica, { ...handover, isWaiting: true });
  }

  async #layerOf(id: string): Promise<string> {
    const path = (await this.#env.engine.containers.inspect({ id })).graphDriverData.UpperDir;
    if (!path)
      throw permanentError("a container's files can only be migrated with the overlay storage driver");
    return path;
  }

  async #copy(
    from: string,
    to: string,
    options: string[],
    signal: AbortSignal = AbortSignal.timeout(LONG_TIMEOUT_MS),
  ): Promise<void> {
    const context = { clock: this.#env.clock, signal };
    await mkdir(to, { recursive: true });
    await rsyncLocally(context, { volume: from, last: true }, [...FILTERS, ...options], from, to);
    await flush(context, to);
  }

  async #record(replica: string, handover: Handover): Promise<void> {
    await mkdir(this.#path(replica), { recursive: true, mode: 0o700 });
    await writeDurably(this.#path(replica, "handover.json"), JSON.stringify(handover));
    this.#handovers.set(replica, handover);
  }

  async #forget(replica: string): Promise<void> {
    await removeTree(this.#path(replica, "handover.json"));
    this.#handovers.delete(replica);
    await removeTree(this.#path(replica));
  }

  #path(replica: string, name = ""): string {
    return join(this.#dir, replica, name);
  }

  /** Serializes the work on one replica. */
  async #withLock<T>(replica: string, work: () => Promise<T>): Promise<T> {
    const result = (this.#queues.get(replica) ?? Promise.resolve()).then(work, work);
    this.#queues.set(replica, result);
    try {
      return await result;
    } finally {
      if (this.#queues.get(replica) === result) this.#queues.delete(replica);
    }
  }
}
