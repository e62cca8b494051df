import type { IncomingMessage } from "node:http";
import { systemClock, withTimeout } from "@creel/shared";
import { firstOf } from "@creel/shared/streams";

/** How long a build and the request with its context wait for each other. */
const UPLOAD_TIMEOUT_MS = 5_000;

interface Upload {
  body: PromiseWithResolvers<IncomingMessage>;
  accepted: PromiseWithResolvers<void>;
}

/** Builds by the ids that clients give them. */
export class BuildIds {
  readonly #running = new Map<string, AbortController>();
  readonly #uploads = new Map<string, Upload>();

  /** Registers a build. The signal aborts when it is cancelled; call `remove` when it has ended. */
  add(id: string): { signal: AbortSignal; remove(): void } {
    const controller = new AbortController();
    if (id !== "") this.#running.set(id, controller);
    return {
      signal: controller.signal,
      remove: () => {
        if (this.#running.get(id) === controller) this.#running.delete(id);
      },
    };
  }

  /** Cancels a build; does nothing if it is not running. */
  cancel(id: string): void {
    this.#running.get(id)?.abort();
  }

  /** Waits for a build context that the client uploads in a separate request. */
  async takeUpload(id: string): Promise<IncomingMessage> {
    const upload = this.#upload(id);
    try {
      const body = await inTime(upload.body.promise, `the upload of the context for build ${id}`);
      upload.accepted.resolve();
      return body;
    } finally {
      this.#uploads.delete(id);
    }
  }

  /** Hands a context to its build. Resolves when the build has read it. */
  async giveUpload(id: string, body: IncomingMessage): Promise<void> {
    const upload = this.#upload(id);
    upload.body.resolve(body);
    try {
      await inTime(upload.accepted.promise, `build ${id}`);
    } catch (error) {
      this.#uploads.delete(id);
      throw error;
    }
    if (!body.readableEnded && !body.destroyed) await firstOf(body, ["end", "close"]);
  }

  #upload(id: string): Upload {
    return this.#uploads.getOrInsertComputed(id, () => ({
      body: Promise.withResolvers(),
      accepted: Promise.withResolvers(),
    }));
  }
}

const inTime = <T>(promise: Promise<T>, what: string): Promise<T> =>
  withTimeout(systemClock, UPLOAD_TIMEOUT_MS, what, promise);
