import { type Client, connectivityState } from "@grpc/grpc-js";
import { type Clock, elapsed, type Timer } from "../time/clock.ts";

const IDLE_MS = 30_000;
/**
 * Callers join a pending connection attempt only up to this age. SYN retransmissions back off, so a fresh attempt is then
 * faster.
 */
const JOIN_ATTEMPT_MS = 2_000;

interface Connection {
  client: Client;
  openedAt: number;
  users: number;
  idleTimer?: Timer;
}

/** One caller's use of a connection. */
export interface Lease {
  client: Client;
  /** Evicts the connection after a call got no response, so that later callers get a new one. */
  reset(): void;
  release(): void;
}

/**
 * Shares connections to other nodes, since a TLS handshake costs more than most calls. Only ready or newly opened connections
 * are lent out, because after a failure grpc-js rejects calls for as long as its reconnect attempt hangs.
 */
export class ConnectionPool {
  readonly #clock: Clock;
  readonly #connections = new Map<string, Connection>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  lease(key: string, open: () => Client): Lease {
    const known = this.#connections.get(key);
    if (known && !this.#isUsable(known)) this.#retire(key, known);
    const connection = this.#connections.getOrInsertComputed(key, () => ({
      client: open(),
      openedAt: elapsed(this.#clock),
      users: 0,
    }));
    connection.idleTimer?.cancel();
    connection.users++;
    let isReleased = false;
    return {
      client: connection.client,
      reset: () => this.#retire(key, connection),
      release: () => {
        if (isReleased) return;
        isReleased = true;
        if (--connection.users > 0) return;
        if (this.#connections.get(key) !== connection) connection.client.close();
        else connection.idleTimer = this.#clock.after(IDLE_MS, () => this.#retire(key, connection));
      },
    };
  }

  #isUsable({ client, openedAt }: Connection): boolean {
    const { READY, IDLE, CONNECTING } = connectivityState;
    const state = client.getChannel().getConnectivityState(false);
    const isYoung = elapsed(this.#clock) - openedAt < JOIN_ATTEMPT_MS;
    return state === READY || (isYoung && (state === IDLE || state === CONNECTING));
  }

  /** Removes a connection from the pool. It closes when its last user releases it. */
  #retire(key: string, connection: Connection): void {
    if (this.#connections.get(key) !== connection) return;
    this.#connections.delete(key);
    connection.idleTimer?.cancel();
    if (connection.users === 0) connection.client.close();
  }
}
