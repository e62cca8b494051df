import type { IncomingHttpHeaders } from "node:http";
import type { Socket } from "node:net";
import { type Clock, invalid, type PromiseClient } from "@creel/shared";
import type { BuildsServer, OpenSessionRequest } from "@creel/shared/gen/engine/v1/build.ts";
import type { RegistryAuth } from "@creel/shared/gen/engine/v1/engine.ts";
import { connectStreamSocket } from "../http/proxy.ts";
import { AwaitableMap } from "./awaitable-map.ts";

const PREFIX = "x-docker-expose-session-";

/**
 * The open sessions: connections on which a client serves its files, secrets and credentials. The engine is
 * their gRPC client; this process proxies those that the engine cannot read itself.
 */
export class Sessions {
  /** Includes sessions that are still opening, so that their builds get the cause if the engine does not respond. */
  readonly #open: AwaitableMap<{ opened: Promise<unknown> }>;
  readonly #builds: PromiseClient<BuildsServer>;

  constructor(builds: PromiseClient<BuildsServer>, clock: Clock) {
    this.#builds = builds;
    this.#open = new AwaitableMap(clock);
  }

  /**
   * Registers a session with the engine. Unless the engine has `taken` the client's connection, the caller
   * must proxy it.
   */
  async open(request: OpenSessionRequest): Promise<{ engine: Socket; taken: boolean }> {
    const opened = this.#builds
      .openSession(request)
      .then(async ({ socket, taken }) => ({ engine: await connectStreamSocket(socket), taken }));
    const remove = this.#open.set(request.id, { opened });
    opened.then(({ engine }) => engine.once("close", remove), remove);
    return await opened;
  }

  /** Resolves once the session is open. */
  async wait(id: string, signal: AbortSignal): Promise<void> {
    const missing = `no active session for ${id}: the client did not open it in time`;
    const { opened } = await this.#open.get(id, missing, signal);
    await opened;
  }

  /** The client's credentials for a registry; undefined without a session or credentials. */
  async credentials(session: string, host: string): Promise<RegistryAuth | undefined> {
    if (session === "") return undefined;
    const auth = await this.#builds.credentials({ session, host });
    const { username, password, identityToken, registryToken } = auth;
    return [username, password, identityToken, registryToken].some((value) => value !== "")
      ? auth
      : undefined;
  }
}

/** Reads the headers that announce a session, of a request or of a gRPC call. Several values are joined by commas. */
export function readSessionHeaders(headers: IncomingHttpHeaders): OpenSessionRequest {
  const value = (name: string) => {
    const found = headers[PREFIX + name];
    return Array.isArray(found) ? found.join(",") : (found ?? "");
  };
  const id = value("uuid");
  if (id === "") {
    throw invalid(`the header ${PREFIX}uuid is missing`);
  }
  const sharedKey = value("sharedkey");
  const methods = value("grpc-method").split(",");
  return {
    id,
    sharedKey: value("sharedkey-encoded") === "1" ? queryUnescape(sharedKey) : sharedKey,
    name: value("name"),
    client: undefined,
    methods: methods.map((method) => method.trim()).filter((method) => method !== ""),
  };
}

function queryUnescape(text: string): string {
  try {
    return decodeURIComponent(text.replaceAll("+", " "));
  } catch {
    // a name with a malformed % escape is used unchanged
    return text;
  }
}
