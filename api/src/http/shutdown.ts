import type { ServerResponse } from "node:http";
import { setTimeout as delay } from "node:timers/promises";

/** The grace period for pending requests at shutdown. */
const GRACE_MS = 5_000;
/** For responses that have begun: they may be almost complete, or streams that never end by themselves. */
const STREAM_GRACE_MS = 250;
const POLL_INTERVAL_MS = 20;

/** The responses that are not complete yet, so that a shutdown can wait for them. */
export class PendingResponses {
  readonly #pending = new Set<ServerResponse>();

  add(response: ServerResponse): void {
    this.#pending.add(response);
    response.once("close", () => this.#pending.delete(response));
  }

  /** Waits up to `graceMs` until every request has its response headers, then briefly for the bodies. */
  async drain(graceMs = GRACE_MS): Promise<void> {
    await waitFor(() => [...this.#pending].every((response) => response.headersSent), graceMs);
    await waitFor(() => this.#pending.size === 0, STREAM_GRACE_MS);
  }
}

async function waitFor(condition: () => boolean, ms: number): Promise<void> {
  const end = performance.now() + ms;
  while (!condition() && performance.now() < end) await delay(POLL_INTERVAL_MS);
}
