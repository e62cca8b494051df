import type { Server } from "node:http";
import type { Duplex } from "node:stream";
import { type Api, type ApiContext, type Caller, createApi, limitedContext } from "@creel/api";
import type { Timer } from "@creel/shared";
import type { User } from "@creel/shared/gen/cluster/v1/users.ts";

/** Per user and manager. */
const MAX_CONNECTIONS = 256;
/** How long a user's API is kept without connections: a client's requests build on each other. */
const IDLE_MS = 5 * 60_000;

/** How a connection's user has authenticated. */
type Identify<Socket> = (socket: Socket) => Pick<Caller, "via" | "certificate" | "origin">;

/**
 * One user's connections to this manager, and the API that serves them. Each user has an API of their own, so that they share
 * no builds or sessions, and a limited user's routes never get the whole engine or cluster.
 */
export class UserSession<Socket extends Duplex> {
  readonly user: User;
  readonly #context: ApiContext;
  readonly #onEnd: () => void;
  readonly #sockets = new Set<Socket>();
  readonly #served: Promise<{ api: Api; server: Server }>;
  #timer: Timer | undefined;
  #hasEnded = false;

  /** `onEnd` is called once: when the user has been idle or has expired, or at {@link end}. */
  constructor(user: User, context: ApiContext, identify: Identify<Socket>, onEnd: () => void) {
    this.user = user;
    this.#context = context;
    this.#onEnd = onEnd;
    this.#served = this.#serve(identify);
  }

  /** Serves a connection on which the user has authenticated. */
  async add(socket: Socket): Promise<void> {
    if (this.#sockets.size >= MAX_CONNECTIONS) return void socket.destroy();
    this.#sockets.add(socket);
    socket.once("close", () => {
      this.#sockets.delete(socket);
      this.#scheduleExpiry();
    });
    this.#scheduleExpiry();
    const { server } = await this.#served;
    if (!socket.destroyed) server.emit("connection", socket);
  }

  /** Ends all of the user's connections at once, and with them their builds, logs and terminals. */
  end(): void {
    if (this.#hasEnded) return;
    this.#hasEnded = true;
    this.#timer?.cancel();
    for (const socket of this.#sockets) socket.destroy();
    // a server that has not started has nothing to close
    this.#served.then(({ api }) => api.close(0)).catch(() => {});
    this.#onEnd();
  }

  async #serve(identify: Identify<Socket>): Promise<{ api: Api; server: Server }> {
    const { name, stacks } = this.user;
    const role = this.user.role === "admin" || this.user.role === "deployer" ? this.user.role : "viewer";
    const context = role === "admin" ? this.#context : limitedContext(this.#context, { name, role, stacks });
    const api = await createApi(context);
    const server = api.server({
      identify: ({ socket }): Caller => ({ name, role, stacks, ...identify(socket as Duplex as Socket) }),
    });
    // the server never listens itself, but enforces its timeouts only after this event
    server.emit("listening");
    return { api, server };
  }

  #scheduleExpiry(): void {
    this.#timer?.cancel();
    if (this.#hasEnded) return;
    const { clock } = this.#context;
    const left = this.user.expiresAt - clock.now();
    if (left <= 0) this.end();
    else if (this.#sockets.size === 0) this.#timer = clock.after(IDLE_MS, () => this.end());
    else this.#timer = clock.after(left, () => this.#scheduleExpiry());
  }
}
