import type { Engine } from "../dependencies.ts";

const MAX_REMEMBERED = 1_000;

/** Knows which services are servers from their tasks on this node: the next task will probably listen too. */
export class Servers {
  readonly #engine: Engine;
  readonly #runningContainerOf: (serviceId: string) => string | undefined;
  /** By service, whether its last stopped task was listening, oldest first. */
  readonly #listened = new Map<string, boolean>();

  constructor(engine: Engine, runningContainerOf: (serviceId: string) => string | undefined) {
    this.#engine = engine;
    this.#runningContainerOf = runningContainerOf;
  }

  /** To be called before a running task gets its stop signal. */
  async remember(serviceId: string, containerId: string): Promise<void> {
    const listens = await this.#listens(containerId);
    this.#listened.delete(serviceId);
    this.#listened.set(serviceId, listens);
    const [oldest = ""] = this.#listened.keys();
    if (this.#listened.size > MAX_REMEMBERED) this.#listened.delete(oldest);
  }

  /** Undefined if this node has seen none of its tasks. */
  async isServer(serviceId: string): Promise<boolean | undefined> {
    const running = this.#runningContainerOf(serviceId);
    return running === undefined ? this.#listened.get(serviceId) : await this.#listens(running);
  }

  #listens(containerId: string): Promise<boolean> {
    // the container may have been removed
    return this.#engine.isListening(containerId, []).catch(() => false);
  }
}
