import { once } from "node:events";
import { rmSync } from "node:fs";
import type { Server } from "node:http";
import { connect, type Socket } from "node:net";
import { type Api, LOCAL_ADMIN } from "@creel/api";
import { messageOf, Semaphore } from "@creel/shared";
import { CreelError } from "@creel/shared/errors";

const CONNECT_TIMEOUT_MS = 30_000;

/**
 * This node's REST API for connections that managers forward: `creel exec`, `cp` and `top` with a service. It listens on a
 * socket of its own, where each connection serves only requests about the container that it was opened for.
 */
export class TaskApi {
  readonly #path: string;
  #server: Server | undefined;
  /** The container of each connection, keyed by the server-side socket. */
  readonly #containers = new WeakMap<Socket, string>();
  /** Serializes connects, so that each accepted socket can be matched to the call that opened it. */
  readonly #connecting = new Semaphore(1);

  constructor(path: string) {
    this.#path = path;
  }

  async listen(api: Api): Promise<void> {
    const server = api.server({
      identify: ({ socket }) => ({ ...LOCAL_ADMIN, via: "task", container: this.#containers.get(socket) }),
    });
    rmSync(this.#path, { force: true });
    const umask = process.umask(0o177);
    server.listen(this.#path);
    process.umask(umask);
    await once(server, "listening");
    this.#server = server;
  }

  /** Opens a connection for the task's container. */
  open(container: string): Promise<Socket> {
    return this.#connecting.run(async () => {
      if (!this.#server) throw new CreelError("stopped", { what: "this node's API" });
      const socket = connect({ path: this.#path, allowHalfOpen: true });
      const failed = new AbortController();
      socket.once("error", (error) => failed.abort(error));
      try {
        const signal = AbortSignal.any([failed.signal, AbortSignal.timeout(CONNECT_TIMEOUT_MS)]);
        const [accepted] = await once(this.#server, "connection", { signal });
        this.#containers.set(accepted, container);
        return socket;
      } catch (error) {
        socket.destroy();
        const message = `cannot connect to this node's API: ${messageOf(failed.signal.reason ?? error)}`;
        throw new CreelError("internal", { message });
      }
    });
  }
}
