import { once } from "node:events";
import type { AddressInfo, Socket } from "node:net";
import { createServer, type TLSSocket } from "node:tls";
import {
  Server,
  ServerCredentials,
  ServerInterceptingCall,
  type ServerInterceptor,
  type ServiceDefinition,
  type UntypedServiceImplementation,
} from "@grpc/grpc-js";
import type { AuthContext } from "@grpc/grpc-js/build/src/auth-context.js";
import { CreelError, messageOf, toGrpc } from "../errors/mod.ts";
import type { NodeRole } from "../gen/creel/cluster/v1/objects.ts";
import type { Clock } from "../time/clock.ts";
import { contextOptions } from "./credentials.ts";
import { setReceiveWindow } from "./flow-control.ts";
import { Guests } from "./guests.ts";
import { splitHostPort } from "./host-port.ts";
import { type IdentitySource, identityOfCertificate, type PeerIdentity, roleName } from "./identity.ts";
import { TRANSFER_PROTOCOL } from "./transfer.ts";

/** Who may call a method: anyone, even without a certificate, or nodes with one of these roles. */
export type Rule = "anyone" | readonly NodeRole[];

/** The rule for each method of a service. */
export type Rules<S extends ServiceDefinition> = { readonly [M in keyof S]: Rule };

/** A call from which `ClusterServer` can determine the caller. */
export interface AuthenticatedCall {
  getAuthContext(): AuthContext;
}

/** The node that made a call, with its current role. */
export interface Caller extends PeerIdentity {
  /** The role in its certificate, which differs from `role` while the node is being promoted or demoted. */
  certifiedRole: NodeRole;
}

/** Returns a node's current role, for a call of the method with this path; undefined if the node was removed from the cluster. */
export type RoleOf = (peer: PeerIdentity, method?: string) => NodeRole | undefined;

const byCertificate: RoleOf = (peer) => peer.role;

export interface ClusterServerOptions {
  identity: IdentitySource;
  clock: Clock;
}

/** Limits of clients and servers. For a received message, a deployment and the chunks of a snapshot must fit. */
export const CHANNEL_OPTIONS = {
  "grpc.max_receive_message_length": 64 << 20,
  "grpc.max_concurrent_streams": 20_000,
  "grpc-node.max_session_memory": 256,
} as const;

/** Tight limits for guests, which have no valid certificate. They only need to request one, which takes a few kilobytes. */
const GUEST_OPTIONS = {
  "grpc.max_receive_message_length": 16 << 10,
  "grpc.max_concurrent_streams": 2,
  "grpc-node.max_session_memory": 1,
} as const;
const MAX_GUESTS = 512;
/** All nodes connect at once to a new leader. */
const MAX_HANDSHAKES = 2_048;
const MAX_GUEST_MS = 30_000;

/** The part of `ClusterServer` that services use. */
export type NodeServer = Pick<ClusterServer, "add" | "remove" | "setRoles" | "identityOf">;

/** How long pending calls get to complete when the server stops. */
const STOP_GRACE_MS = 500;

/**
 * The gRPC server of a node's TLS port. Services can be added and removed while it runs, as when a worker is promoted.
 * Each call is authorized by the rule of its method.
 */
export class ClusterServer {
  /** Two servers with the same services but different limits: one for connections with a valid certificate, one for the rest. */
  readonly #members: Server;
  readonly #guests: Server;
  readonly #handshakes: Guests;
  readonly #guestSockets: Guests;
  readonly #options: ClusterServerOptions;
  readonly #rules = new Map<string, Rule>();
  #stopListening: () => void = () => {};
  #roleOf: RoleOf;
  #onTransfer: (socket: TLSSocket, nodeId: string) => void = (socket) => socket.destroy();

  constructor(options: ClusterServerOptions) {
    this.#options = options;
    this.#roleOf = byCertificate;
    this.#members = new Server({ ...CHANNEL_OPTIONS, interceptors: [this.#authorizer()] });
    this.#guests = new Server({ ...GUEST_OPTIONS, interceptors: [this.#authorizer()] });
    this.#handshakes = new Guests(options.clock, MAX_HANDSHAKES, MAX_GUEST_MS);
    this.#guestSockets = new Guests(options.clock, MAX_GUESTS, MAX_GUEST_MS);
  }

  /** Serves `implementation` under `rules`. */
  add<S extends ServiceDefinition>(
    service: S,
    implementation: UntypedServiceImplementation,
    rules: Rules<S>,
  ): void {
    for (const [name, method] of Object.entries(service)) this.#rules.set(method.path, rules[name]!);
    for (const server of [this.#members, this.#guests]) server.addService(service, implementation);
  }

  /** Stops serving `service`; pending calls continue. */
  remove(service: ServiceDefinition): void {
    for (const method of Object.values(service)) this.#rules.delete(method.path);
    for (const server of [this.#members, this.#guests]) server.removeService(service);
  }

  /** Hands the connections of `connectForTransfer` to `listener`, with the node that has made each. */
  onTransfer(listener: (socket: TLSSocket, nodeId: string) => void): void {
    this.#onTransfer = listener;
  }

  /** Sets how current roles are looked up. By default, as on workers, the role in the certificate counts. */
  setRoles(roleOf: RoleOf = byCertificate): void {
    this.#roleOf = roleOf;
  }

  /**
   * Listens on `address` (host:port; port 0 for any free port) and resolves with the port. A client certificate is optional,
   * because joining nodes do not have one yet.
   */
  async listen(address: string): Promise<number> {
    const { identity } = this.#options;
    // the connections that the gRPC servers get are encrypted already
    const members = this.#members.createConnectionInjector(ServerCredentials.createInsecure());
    setReceiveWindow(this.#members);
    const guests = this.#guests.createConnectionInjector(ServerCredentials.createInsecure());
    const tls = {
      requestCert: true,
      rejectUnauthorized: false,
      ALPNProtocols: ["h2", TRANSFER_PROTOCOL],
      noDelay: true,
    };
    const listener = createServer({ ...contextOptions(identity), ...tls }, (socket) => {
      socket.on("error", () => socket.destroy());
      this.#handshakes.release(socket);
      if (socket.alpnProtocol === TRANSFER_PROTOCOL) return this.#acceptTransfer(socket);
      if (socket.authorized) this.#closeAtExpiry(socket);
      else this.#guestSockets.add(socket);
      (socket.authorized ? members : guests).injectConnection(socket);
    });
    listener.on("connection", (socket: Socket) => this.#handshakes.add(socket));
    listener.on("tlsClientError", (_, socket) => socket.destroy());
    try {
      await once(listener.listen(splitHostPort(address)), "listening");
    } catch (error) {
      throw new CreelError("listen_failed", { addr: address, message: messageOf(error) }, { cause: error });
    }
    // an accept error, such as running out of file descriptors, must not stop the listener
    listener.on("error", () => {});
    const unsubscribe = identity.onChange(() => listener.setSecureContext(contextOptions(identity)));
    this.#stopListening = () => {
      unsubscribe();
      listener.close();
    };
    return (listener.address() as AddressInfo).port;
  }

  /** The node that made a call. Throws `unauthenticated` for callers without a valid certificate. */
  identityOf(call: AuthenticatedCall, method?: string): Caller {
    const certificate = call.getAuthContext().sslPeerCertificate;
    const peer = certificate && identityOfCertificate(certificate, this.#options.clock.now());
    if (!peer || peer.clusterId !== this.#options.identity.current().clusterId) {
      throw new CreelError("unauthenticated");
    }
    const role = this.#roleOf(peer, method);
    if (role === undefined) throw new CreelError("node_removed", { id: peer.nodeId });
    return { ...peer, role, certifiedRole: peer.role };
  }

  /** Lets pending calls complete for a moment, then closes all connections. */
  async stop(): Promise<void> {
    this.#stopListening();
    this.#handshakes.closeAll();
    const shutDown = (server: Server) =>
      new Promise<void>((resolve) => {
        const timer = this.#options.clock.after(STOP_GRACE_MS, () => server.forceShutdown());
        server.tryShutdown(() => {
          timer.cancel();
          resolve();
        });
      });
    await Promise.all([shutDown(this.#members), shutDown(this.#guests)]);
  }

  /**
   * A connection keeps its handshake's certificate, so close it at expiry. The client reconnects with its renewed certificate.
   */
  #closeAtExpiry(socket: TLSSocket): void {
    const { clock } = this.#options;
    const expiry = Date.parse(socket.getPeerCertificate().valid_to);
    const timer = clock.after(expiry - clock.now(), () => socket.destroy());
    socket.once("close", () => timer.cancel());
  }

  #acceptTransfer(socket: TLSSocket): void {
    const { clock, identity } = this.#options;
    const peer = socket.authorized && identityOfCertificate(socket.getPeerCertificate(), clock.now());
    // a node that vanishes must not leave its connection open
    socket.setKeepAlive(true, MAX_GUEST_MS);
    if (peer && peer.clusterId === identity.current().clusterId) this.#onTransfer(socket, peer.nodeId);
    else socket.destroy();
  }

  #authorizer(): ServerInterceptor {
    return (method, call) => {
      const error = this.#authorize(method.path, call);
      if (error === undefined) return new ServerInterceptingCall(call);
      const { code, details, metadata } = toGrpc(error);
      return new ServerInterceptingCall(call, {
        start: () => call.sendStatus({ code, details, metadata }),
      });
    };
  }

  /** Returns the error if the caller may not call the method. */
  #authorize(path: string, call: AuthenticatedCall): CreelError | undefined {
    const rule = this.#rules.get(path);
    if (rule === "anyone") return undefined;
    try {
      const peer = this.identityOf(call, path);
      if (rule?.includes(peer.role)) return undefined;
      return new CreelError("permission_denied", { role: roleName(peer.role), method: path });
    } catch (error) {
      return error instanceof CreelError ? error : new CreelError("internal", { message: messageOf(error) });
    }
  }
}
