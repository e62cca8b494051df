import type { Socket } from "node:net";
import {
  createSecureContext,
  type PeerCertificate,
  type SecureContext,
  type SecureContextOptions,
} from "node:tls";
import { ChannelCredentials, type VerifyOptions } from "@grpc/grpc-js";
import { withTimeout } from "../async/with-timeout.ts";
import { CreelError } from "../errors/mod.ts";
import type { NodeRole } from "../gen/creel/cluster/v1/objects.ts";
import { systemClock } from "../time/clock.ts";
import { type Identity, type IdentitySource, identityOfCertificate, roleName } from "./identity.ts";

/** The node or role that a server must have; connections to any other server fail. */
export interface ExpectedPeer {
  nodeId?: string;
  role?: NodeRole;
}

/** Node's TLS requires a server name, but certificates are verified by their subject, not by an address. */
export const SERVER_NAME = "node.creel";

/** For TCP and TLS together. grpc-js has no such limit. */
export const CONNECT_TIMEOUT_MS = 20_000;

const MIN_VERSION = "TLSv1.3" as const;

/** The TLS settings of a node with its current certificate. */
export function contextOptions(source: IdentitySource): SecureContextOptions {
  const { certificate, key, root } = source.current();
  return { cert: certificate, key, ca: root, minVersion: MIN_VERSION };
}

/** Cached per identity, because creating a context parses the key and certificates. A renewal creates a new identity object. */
const clientContexts = new WeakMap<Identity, SecureContext>();

type SecureConnector = ReturnType<ChannelCredentials["_createSecureConnector"]>;
type ConnectorArguments = Parameters<ChannelCredentials["_createSecureConnector"]>;

/** Uses the current certificate for each handshake, so that channels continue to work after a renewal. */
class RenewableChannelCredentials extends ChannelCredentials {
  readonly #current: () => ChannelCredentials;
  readonly #onConnected: ((socket: Socket) => void) | undefined;

  constructor(current: () => ChannelCredentials, onConnected?: (socket: Socket) => void) {
    super();
    this.#onConnected = onConnected;
    this.#current = current;
  }

  _isSecure(): boolean {
    return true;
  }

  _equals(other: ChannelCredentials): boolean {
    return this === other;
  }

  _createSecureConnector(...args: ConnectorArguments): SecureConnector {
    const createConnector = () => this.#current()._createSecureConnector(...args);
    const first = createConnector();
    return {
      connect: async (socket) => {
        // On a rejection, grpc-js destroys the socket. Destroying it here instead would leave the channel connecting forever.
        const handshake = createConnector().connect(socket);
        const connection = await withTimeout(systemClock, CONNECT_TIMEOUT_MS, "the TLS handshake", handshake);
        this.#onConnected?.(connection.socket);
        return connection;
      },
      waitForReady: () => Promise.resolve(),
      getCallCredentials: () => first.getCallCredentials(),
      destroy: () => first.destroy(),
    };
  }
}

/** Accepts only a node of the cluster that matches `expected`. */
export function verifyServer(clusterId: string | undefined, expected: ExpectedPeer): VerifyOptions {
  return {
    checkServerIdentity(_name: string, certificate: PeerCertificate) {
      const found = identityOfCertificate(certificate, systemClock.now());
      if (!found || (clusterId !== undefined && found.clusterId !== clusterId)) {
        return new CreelError("unauthenticated");
      }
      if (expected.nodeId !== undefined && found.nodeId !== expected.nodeId) {
        return new CreelError("wrong_peer", { expected: expected.nodeId, found: found.nodeId });
      }
      if (expected.role !== undefined && found.role !== expected.role) {
        return new CreelError("wrong_peer", {
          expected: `a ${roleName(expected.role)}`,
          found: `${roleName(found.role)} ${found.nodeId}`,
        });
      }
      return undefined;
    },
  };
}

/** Mutual TLS between nodes of the cluster. The server must match `expected`. `onConnected` gets each TLS socket. */
export function mutualTlsCredentials(
  source: IdentitySource,
  expected: ExpectedPeer = {},
  onConnected?: (socket: Socket) => void,
): ChannelCredentials {
  return new RenewableChannelCredentials(
    () =>
      ChannelCredentials.createFromSecureContext(
        clientContexts.getOrInsertComputed(source.current(), () =>
          createSecureContext(contextOptions(source)),
        ),
        verifyServer(source.current().clusterId, expected),
      ),
    onConnected,
  );
}

/** TLS that verifies the server by the cluster's `root` certificate (PEM), for a joining node without a certificate. */
export function oneWayTlsCredentials(root: string, expected: ExpectedPeer = {}): ChannelCredentials {
  const context = createSecureContext({ ca: root, minVersion: MIN_VERSION });
  return ChannelCredentials.createFromSecureContext(context, verifyServer(undefined, expected));
}

/** TLS without verification. Only for fetching the root certificate, whose digest the caller must then verify. */
export function unverifiedCredentials(): ChannelCredentials {
  const context = createSecureContext({ minVersion: MIN_VERSION });
  return ChannelCredentials.createFromSecureContext(context, {
    rejectUnauthorized: false,
    checkServerIdentity: () => undefined,
  });
}
