import { dropOldest } from "@creel/shared";

const MAX_REMEMBERED = 1_000;

/** Remembers which services' tasks have listened on a port on this node, to predict whether the next task will. */
export class Servers {
  /** By service, whether the task that was last observed was listening, oldest first. */
  readonly #listened = new Map<string, boolean>();

  remember(serviceId: string, listens: boolean): void {
    this.#listened.delete(serviceId);
    this.#listened.set(serviceId, listens);
    dropOldest(this.#listened, MAX_REMEMBERED);
  }

  /** Undefined if this node has seen none of its tasks. */
  isServer(serviceId: string): boolean | undefined {
    return this.#listened.get(serviceId);
  }
}
