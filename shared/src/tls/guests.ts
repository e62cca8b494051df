import type { Socket } from "node:net";
import type { Clock } from "../time/clock.ts";

/** Limits the number and lifetime of guest connections: those that have not presented a cluster certificate. */
export class Guests {
  readonly #clock: Clock;
  readonly #max: number;
  readonly #maxAgeMs: number;
  /** Keyed by socket addresses, oldest first. `release` stops tracking the connection. */
  readonly #open = new Map<string, { socket: Socket; release(): void }>();

  constructor(clock: Clock, max: number, maxAgeMs: number) {
    this.#clock = clock;
    this.#max = max;
    this.#maxAgeMs = maxAgeMs;
  }

  /** Tracks a connection. Over the limit, the oldest is closed, so that idle connections cannot lock nodes out. */
  add(socket: Socket): void {
    const key = keyOf(socket);
    const timer = this.#clock.after(this.#maxAgeMs, () => socket.destroy());
    const release = () => {
      timer.cancel();
      if (this.#open.get(key)?.socket === socket) this.#open.delete(key);
    };
    socket.once("close", release);
    this.#open.set(key, { socket, release });
    const [oldest] = this.#open.values();
    if (!oldest || this.#open.size <= this.#max) return;
    oldest.release();
    oldest.socket.destroy();
  }

  /** Exempts a connection from the limits. `socket` may be the TLS socket that wraps the added one. */
  release(socket: Socket): void {
    this.#open.get(keyOf(socket))?.release();
  }

  closeAll(): void {
    for (const { socket } of this.#open.values()) socket.destroy();
  }
}

function keyOf({ remoteAddress, remotePort, localAddress }: Socket): string {
  return `${remoteAddress} ${remotePort} ${localAddress}`;
}
