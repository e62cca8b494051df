import { Client, type ServiceDefinition } from "@grpc/grpc-js";
import { createPromiseClient, type PromiseClient } from "../promise-client.ts";
import { openClient } from "./client.ts";
import { type ExpectedPeer, mutualTlsCredentials } from "./credentials.ts";
import type { IdentitySource } from "./identity.ts";

/** A client of one gRPC service on another node. */
export interface NodeConnection<Server> extends Disposable {
  readonly calls: PromiseClient<Server>;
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

/** Connects over mutual TLS with the certificate of `identity`. */
export function tlsNodeConnector(identity: IdentitySource): NodeConnector {
  return {
    open<Server>(service: ServiceDefinition, addr: string, expected: ExpectedPeer, timeoutMs: number) {
      const client = openClient(Client, addr, mutualTlsCredentials(identity, expected));
      return {
        calls: createPromiseClient<Server>(client, service, addr, timeoutMs),
        close: () => client.close(),
        [Symbol.dispose]: () => client.close(),
      };
    },
  };
}
