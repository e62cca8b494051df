import { Client, type ClientOptions, type ServiceDefinition } from "@grpc/grpc-js";
import { type CreelError, fromGrpc } from "../errors/mod.ts";
import { createPromiseClient, type PromiseClient } from "../grpc/promise-client.ts";
import { systemClock } from "../time/clock.ts";
import { openClient } from "./client.ts";
import { ConnectionPool, type Lease } from "./connection-pool.ts";
import { type ExpectedPeer, mutualTlsCredentials } from "./credentials.ts";
import type { IdentitySource } from "./identity.ts";

/** A client of one gRPC service on another node. */
export interface NodeConnection<Server> extends Disposable {
  readonly calls: PromiseClient<Server>;
  /** Whether the connection was ever established. If not, no call was sent. */
  hasConnected(): boolean;
  close(): void;
}

/** Connects to other nodes: {@link tlsNodeConnector} in production, a simulated network in simulations. */
export interface NodeConnector {
  /** Connects to `service` at `addr`, which must match `expected`. The caller closes the connection, or declares it with `using`. */
  open<Server>(
    service: ServiceDefinition,
    addr: string,
    expected: ExpectedPeer,
    timeoutMs: number,
  ): NodeConnection<Server>;
}

/** Calls with a longer timeout get a new connection, since they would wait that long on one whose node has vanished. */
const MAX_SHARED_TIMEOUT_MS = 15_000;
/** Lets long-running calls survive a stall of this length on a busy node. */
const LONG_KEEPALIVE_MS = 60_000;

const pools = new WeakMap<IdentitySource, ConnectionPool>();
/** The clients that have completed a TLS handshake. */
const connected = new WeakSet<Client>();

/** Leases a connection from the identity's pool, or opens a dedicated one for a call with a long timeout. */
function lease(identity: IdentitySource, addr: string, expected: ExpectedPeer, timeoutMs: number): Lease {
  const longKeepalive = { "grpc.keepalive_timeout_ms": LONG_KEEPALIVE_MS };
  const connect = (options: Partial<ClientOptions>): Client => {
    const credentials = mutualTlsCredentials(identity, expected, () => connected.add(client));
    const client: Client = openClient(Client, addr, credentials, options);
    return client;
  };
  if (timeoutMs > MAX_SHARED_TIMEOUT_MS) {
    const client = connect(timeoutMs > 2 * LONG_KEEPALIVE_MS ? longKeepalive : {});
    return { client, reset() {}, release: () => client.close() };
  }
  // a connection keeps the certificate, and so the role, of its handshake
  const key = [addr, expected.nodeId, expected.role, identity.current().certificate].join(" ");
  return pools
    .getOrInsertComputed(identity, () => new ConnectionPool(systemClock))
    .lease(key, () => connect(longKeepalive));
}

/** Connects over mutual TLS with the certificate of `identity`. Open a connection for each call, and keep none. */
export function tlsNodeConnector(identity: IdentitySource): NodeConnector {
  return {
    open<Server>(service: ServiceDefinition, addr: string, expected: ExpectedPeer, timeoutMs: number) {
      const { client, reset, release } = lease(identity, addr, expected, timeoutMs);
      const translate = (thrown: unknown): CreelError => {
        const error = fromGrpc(thrown, addr);
        if (error.code === "timeout" || error.code === "remote_unreachable") reset();
        return error;
      };
      return {
        calls: createPromiseClient<Server>(client, service, addr, timeoutMs, translate),
        hasConnected: () => connected.has(client),
        close: release,
        [Symbol.dispose]: release,
      };
    },
  };
}
