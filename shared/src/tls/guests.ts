import type { Socket } from "node:net";
import type { Clock } from "../time/clock.ts";

/** Connections of callers who have not shown a certificate of the cluster. Their number and their time are limited. */
export class Guests {
  readonly #clock: Clock;
  readonly #max: number;
  readonly #maxAgeMs: number;
  /** By the caller's address and port, oldest first; the function ends the limits of the connection. */
  readonly #open = new Map<string, { socket: Socket; release(): void }>();

  constructor(clock: Clock, max: number, maxAgeMs: number) {
    this.#clock = clock;
    this.#max = max;
    this.#maxAgeMs = maxAgeMs;
  }

  /** Closes the oldest connection if there are too many: idle ones must not keep nodes out. */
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

  /** Ends the limits of a connection; `socket` may be the TLS socket on top of the one that was added. */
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
