// A TCP relay that adds latency and limits bandwidth. Unlike netem, it needs no kernel module, and models neither loss nor slow start.
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { setTimeout as delay } from "node:timers/promises";

const WINDOW_BYTES = 1 << 20;

/** The properties of a link. The bandwidth applies to each direction. */
export interface Link {
  roundTripMs: number;
  bitsPerSecond: number;
  /** A connection stops reading while it has this much in transit. */
  windowBytes?: number;
}

/** One direction of a link, which all connections share. */
class Direction {
  readonly #link: Link;
  #freeAt = 0;
  bytes = 0;

  constructor(link: Link) {
    this.#link = link;
  }

  carry(from: Socket, to: Socket): void {
    let queue = Promise.resolve();
    let inTransit = 0;
    const { windowBytes = WINDOW_BYTES } = this.#link;
    const send = (bytes: number, deliver: () => void): void => {
      this.bytes += bytes;
      this.#freeAt = Math.max(this.#freeAt, performance.now()) + (bytes * 8_000) / this.#link.bitsPerSecond;
      const arrival = this.#freeAt + this.#link.roundTripMs / 2;
      queue = queue.then(async () => {
        while (performance.now() < arrival) await delay(Math.max(1, arrival - performance.now()));
        deliver();
      });
    };
    from.on("data", (chunk: Buffer) => {
      inTransit += chunk.length;
      if (inTransit >= windowBytes) from.pause();
      send(chunk.length, () =>
        to.write(chunk, () => {
          inTransit -= chunk.length;
          if (inTransit < windowBytes) from.resume();
        }),
      );
    });
    from.on("end", () => send(0, () => to.end()));
  }
}

/** Listens on loopback, and relays each connection to `target`. */
export async function slowLink(
  link: Link,
  target: { host: string; port: number },
): Promise<{ port: number; uploaded(): number; close(): void }> {
  const [up, down] = [new Direction(link), new Direction(link)];
  const options = { allowHalfOpen: true, noDelay: true };
  const server = createServer(options, (client) => {
    const remote = connect({ ...target, ...options });
    client.on("error", () => remote.destroy());
    remote.on("error", () => client.destroy());
    // TCP's handshake
    setTimeout(() => up.carry(client, remote), link.roundTripMs);
    setTimeout(() => down.carry(remote, client), 1.5 * link.roundTripMs);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  return {
    port: (server.address() as AddressInfo).port,
    uploaded: () => up.bytes,
    close: () => void server.close(),
  };
}
