import { connect } from "node:net";
import { CreelError, type Logger, messageOf, Semaphore } from "@creel/shared";
import { COPY_TARGET, copyContainerOf } from "@creel/shared/api/volume-copy";
import { ContainerSpec } from "@creel/shared/gen/engine/v1/container.ts";
import { ImportRequest } from "@creel/shared/gen/engine/v1/engine.ts";
import type { EngineClient } from "./client.ts";

const LABEL = "creel.copy";
const IMAGE = "creel-copy:empty";
const EMPTY_ARCHIVE = Buffer.alloc(1_024);
const IMPORT_TIMEOUT_MS = 60_000;

/** Manages empty, never-started helper containers that mount a volume, so that `creel volume cp` can work like `creel cp`. */
export class CopyContainers {
  readonly #client: EngineClient;
  readonly #logger: Logger;
  /** The number of connections, by volume. */
  readonly #refCounts = new Map<string, number>();
  readonly #semaphore = new Semaphore(1);

  constructor(client: EngineClient, logger: Logger) {
    this.#client = client;
    this.#logger = logger;
  }

  /** The name of the volume's container, which stays until {@link release}. */
  acquire(volume: string): Promise<string> {
    return this.#semaphore.run(async () => {
      const refCount = this.#refCounts.get(volume) ?? 0;
      if (refCount === 0) await this.#create(volume);
      this.#refCounts.set(volume, refCount + 1);
      return copyContainerOf(volume);
    });
  }

  release(volume: string): Promise<void> {
    const refCount = (this.#refCounts.get(volume) ?? 1) - 1;
    if (refCount > 0) this.#refCounts.set(volume, refCount);
    else this.#refCounts.delete(volume);
    return this.cleanUp();
  }

  /** Removes unused helper containers, including those left by a crashed creeld. Never rejects. */
  async cleanUp(): Promise<void> {
    await this.#semaphore
      .run(() => this.#removeUnused())
      .catch((error: unknown) =>
        this.#logger.warn({ error: messageOf(error) }, "could not clean up after volume cp"),
      );
  }

  async #removeUnused(): Promise<void> {
    const { containers, images } = this.#client;
    const all = (await containers.list({ all: true, labels: { [LABEL]: "true" } })).containers;
    const unused = all.filter(({ spec }) => !this.#refCounts.has(spec?.mounts[0]?.source ?? ""));
    for (const { id } of unused) await containers.remove({ id, force: true, volumes: false });
    if (unused.length > 0 && unused.length === all.length)
      await images.remove({ ref: IMAGE, force: false, noPrune: false });
  }

  async #create(name: string): Promise<void> {
    const { containers, volumes } = this.#client;
    // fail if the volume is missing, which the engine would otherwise create
    await volumes.inspect({ name });
    await this.#removeUnused();
    if (this.#refCounts.size === 0) await this.#importImage();
    const spec = ContainerSpec.fromPartial({
      image: IMAGE,
      entrypoint: ["/"],
      networkMode: "none",
      labels: { [LABEL]: "true" },
      mounts: [{ type: "volume", source: name, target: COPY_TARGET, noCopy: true }],
    });
    await containers.create({ name: copyContainerOf(name), spec });
  }

  async #importImage(): Promise<void> {
    const [repo, tag] = IMAGE.split(":");
    const signal = AbortSignal.timeout(IMPORT_TIMEOUT_MS);
    for await (const { kind } of this.#client.images.import(ImportRequest.fromPartial({ repo, tag }), {
      signal,
    })) {
      if (kind?.$case === "done") return;
      // the engine reports an archive that does not arrive
      if (kind?.$case === "socket")
        connect(kind.value)
          .on("error", () => {})
          .end(EMPTY_ARCHIVE)
          .resume();
    }
    throw new CreelError("internal", { message: "the engine made no image for the copy" });
  }
}
