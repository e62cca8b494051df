import { EventEmitter } from "node:events";
import { type CallOptions, CreelError, fromGrpc, toGrpc } from "@creel/shared";
import type { AgentMessage, DispatcherMessage } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { DispatcherService } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type ExpectedPeer,
  type IdentitySource,
  leaderOf,
  type NodeConnection,
  type NodeConnector,
  type NodeServer,
  type PeerIdentity,
  type RoleOf,
  type Rule,
} from "@creel/shared/tls";
import type { DispatcherConnector, DispatcherStream } from "@creel/worker";
import { type MethodDefinition, type ServiceDefinition, type ServiceError, status } from "@grpc/grpc-js";
import type { Network, Pipe } from "./network.ts";
import type { Process } from "./time.ts";

/** The connection timeout if packets to the machine are dropped. */
const CONNECT_TIMEOUT_MS = 5_000;
/** The connection timeout of the agent's streams. */
const AGENT_CONNECT_TIMEOUT_MS = 700;

type Method = MethodDefinition<unknown, unknown>;
type Status = Partial<ServiceError>;
type Handler = (call: unknown, callback?: (error: Status | null, reply?: unknown) => void) => void;

interface RegisteredMethod {
  method: Method;
  handler: Handler;
  rule: Rule;
}

/** A call as its handler sees it. */
class ServerCall extends EventEmitter {
  readonly caller: PeerIdentity | undefined;
  readonly request: unknown;
  readonly #host: string;

  constructor(caller: PeerIdentity | undefined, host: string, request?: unknown) {
    super();
    this.caller = caller;
    this.#host = host;
    this.request = request;
  }

  getPeer(): string {
    return `${this.#host}:50000`;
  }
}

/** The server's side of a stream. */
class ServerStreamCall extends ServerCall {
  write: (message: unknown) => void = () => {};
  end: () => void = () => {};
  sendMetadata: () => void = () => {};
}

/** A node's gRPC server without TLS. It has the same services and checks the callers' roles like the real one. */
export class SimulatedServer implements NodeServer {
  readonly identity: IdentitySource;
  readonly process: Process;
  readonly #methods = new Map<string, RegisteredMethod>();
  #roleOf: RoleOf = (peer) => peer.role;

  constructor(process: Process, identity: IdentitySource) {
    this.process = process;
    this.identity = identity;
  }

  add: NodeServer["add"] = (service, implementation, rules) => {
    const handlers = implementation as unknown as Record<string, Handler>;
    for (const [name, method] of Object.entries(service)) {
      const handler = handlers[name]!.bind(implementation);
      this.#methods.set(method.path, { method, handler, rule: (rules as Record<string, Rule>)[name]! });
    }
  };

  remove(service: ServiceDefinition): void {
    for (const { path } of Object.values(service)) this.#methods.delete(path);
  }

  setRoles(roleOf: RoleOf = (peer) => peer.role): void {
    this.#roleOf = roleOf;
  }

  identityOf: NodeServer["identityOf"] = (call, method) => {
    const peer = (call as unknown as ServerCall).caller;
    if (!peer || peer.clusterId !== this.identity.current().clusterId)
      throw new CreelError("unauthenticated");
    const role = this.#roleOf(peer, method);
    if (role === undefined) throw new CreelError("node_removed", { id: peer.nodeId });
    return { ...peer, role, certifiedRole: peer.role };
  };

  /** Calls the method's handler, if the caller has the required role. */
  handle(
    path: string,
    call: ServerCall,
    reject: (status: Status) => void,
    callback?: Parameters<Handler>[1],
  ): void {
    const registered = this.#methods.get(path);
    if (!registered) {
      reject({ code: status.UNIMPLEMENTED, details: `${path} is not served here` });
      return;
    }
    try {
      if (registered.rule !== "anyone") {
        const { role } = this.identityOf(call as never, path);
        if (!registered.rule.includes(role))
          throw new CreelError("permission_denied", { role: "", method: path });
      }
    } catch (error) {
      reject(toGrpc(error));
      return;
    }
    registered.handler(call, callback);
  }
}

/** Calls between the machines' gRPC servers. */
export class RpcTransport {
  readonly #servers = new Map<string, SimulatedServer>();
  readonly network: Network;
  /** Lets a test add services whenever a daemon starts. */
  onListen: (server: SimulatedServer) => void = () => {};

  /** Lets a test change what a machine's agent sends. */
  fromAgent = (_machine: string, message: AgentMessage): AgentMessage => message;
  /** Lets a test see, drop or repeat what the agent receives. */
  toAgent = (_machine: string, message: DispatcherMessage): DispatcherMessage[] => [message];

  constructor(network: Network) {
    this.network = network;
  }

  listen(addr: string, server: SimulatedServer): void {
    this.#servers.set(addr, server);
    this.onListen(server);
  }

  /** Whether the machine can connect to `addr`. */
  accepts(machine: string, addr: string): boolean {
    return this.network.converses(machine, hostOf(addr)) && this.#find(addr, {}) !== undefined;
  }

  /** Connects the process to other nodes, with the certificate of `identity`. */
  peers(process: Process, identity: () => PeerIdentity | undefined): NodeConnector {
    return {
      open: <Server>(service: ServiceDefinition, addr: string, expected: ExpectedPeer, timeoutMs: number) => {
        const calls: Record<string, unknown> = {};
        let hasConnected = false;
        for (const [name, method] of Object.entries(service)) {
          const call = (request: unknown, limits: CallOptions = {}) => {
            hasConnected ||= this.#find(addr, expected) !== undefined;
            return this.#unary(process, identity(), addr, expected, method as Method, request, {
              timeoutMs,
              ...limits,
            });
          };
          // a response stream yields only its last message
          async function* stream(request: unknown, limits?: CallOptions) {
            yield await call(request, limits);
          }
          calls[name] = method.responseStream ? stream : call;
        }
        const connection = { calls, hasConnected: () => hasConnected, close() {}, [Symbol.dispose]() {} };
        return connection as unknown as NodeConnection<Server>;
      },
    };
  }

  /** Opens the agent's streams to managers. */
  dispatchers(process: Process, identity: () => PeerIdentity): DispatcherConnector {
    return (addr) =>
      new Promise((resolve, reject) => {
        const fail = () => reject(new CreelError("remote_unreachable", { addr, message: "no connection" }));
        const { machine, clock } = process;
        if (!this.network.converses(machine, hostOf(addr))) {
          clock.after(AGENT_CONNECT_TIMEOUT_MS, fail);
          return;
        }
        clock.after(2 * this.network.delay(), () => {
          const server = this.#find(addr, { role: NodeRole.NODE_ROLE_MANAGER });
          if (server) resolve(this.#stream(process, identity(), server, addr));
          else fail();
        });
      });
  }

  #find(addr: string, expected: ExpectedPeer): SimulatedServer | undefined {
    const server = this.#servers.get(addr);
    if (!server?.process.alive) return undefined;
    const { nodeId, role } = server.identity.current();
    if (expected.nodeId !== undefined && expected.nodeId !== nodeId) return undefined;
    return expected.role === undefined || expected.role === role ? server : undefined;
  }

  #unary(
    process: Process,
    caller: PeerIdentity | undefined,
    addr: string,
    expected: ExpectedPeer,
    method: Method,
    request: unknown,
    { timeoutMs, signal }: CallOptions,
  ): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const { clock, machine } = process;
      const fail = () => reject(new CreelError("remote_unreachable", { addr, message: "no connection" }));
      if (timeoutMs)
        clock.after(timeoutMs, () => reject(new CreelError("timeout", { what: addr, ms: timeoutMs })));
      signal?.addEventListener("abort", () => reject(signal.reason));
      const server = this.#find(addr, expected);
      if (!server) {
        const blocked = !this.network.reaches(machine, hostOf(addr));
        clock.after(blocked ? CONNECT_TIMEOUT_MS : this.network.delay(), fail);
        return;
      }
      // a stream may last for hours; its pings detect a dead server or a closed connection
      let isOpen = true;
      const ping = (): unknown =>
        clock.after(CONNECT_TIMEOUT_MS, server.process.alive && isOpen ? ping : fail);
      if (method.responseStream) ping();
      const toServer = this.network.pipe(process, server.process, fail);
      // if the response is lost, a unary call ends with the caller's timeout
      const toClient = this.network.pipe(server.process, process, () => {
        isOpen = false;
      });
      const bytes = method.requestSerialize(request);
      toServer.send(() => {
        const call = new ServerCall(caller, this.network.hostOf(machine), method.requestDeserialize(bytes));
        const respondWithError = (error: Status) => toClient.send(() => reject(fromGrpc(error, addr)));
        server.handle(method.path, call, respondWithError, (error, reply) => {
          if (error) return respondWithError(error);
          const response = method.responseSerialize(reply);
          toClient.send(() => resolve(method.responseDeserialize(response)));
        });
      });
    });
  }

  #stream(process: Process, caller: PeerIdentity, server: SimulatedServer, addr: string): DispatcherStream {
    const method = DispatcherService.session;
    const client = new ClientStream(addr);
    const call = new ServerStreamCall(caller, this.network.hostOf(process.machine));
    const toServer: Pipe = this.network.pipe(process, server.process, () =>
      client.end({ code: status.UNAVAILABLE, details: "the connection was lost" }),
    );
    const toClient: Pipe = this.network.pipe(server.process, process, () => call.emit("cancelled"));
    call.write = (message) => {
      for (const each of this.toAgent(process.machine, message as DispatcherMessage)) {
        const bytes = method.responseSerialize(each);
        toClient.send(() => client.receive(method.responseDeserialize(bytes)));
      }
    };
    call.end = () => toClient.sendLast(() => client.end(undefined));
    call.sendMetadata = () => toClient.send(() => client.accept());
    call.on("error", (error: Status) => toClient.sendLast(() => client.end(error)));
    toServer.send(() => server.handle(method.path, call, (error) => call.emit("error", error)));
    return {
      send: (message: AgentMessage) => {
        if (client.ended) return;
        const bytes = method.requestSerialize(this.fromAgent(process.machine, message));
        toServer.send(() => call.emit("data", method.requestDeserialize(bytes)));
      },
      onAccepted: (listener) => {
        client.onAccepted = listener;
      },
      onMessage: (listener) => {
        client.onMessage = listener;
      },
      onEnd: (listener) => client.onEnd(listener),
      close() {
        if (client.ended) return;
        toServer.sendLast(() => call.emit("cancelled"));
        client.end(undefined);
      },
    };
  }
}

type EndListener = (error: Error | undefined, leader: string | undefined) => void;

/** The agent's side of a stream. */
class ClientStream {
  readonly #addr: string;
  readonly #listeners: EndListener[] = [];
  #end: { error: Error | undefined; leader: string | undefined } | undefined;
  onAccepted: () => void = () => {};
  onMessage: (message: DispatcherMessage) => void = () => {};

  constructor(addr: string) {
    this.#addr = addr;
  }

  get ended(): boolean {
    return this.#end !== undefined;
  }

  accept(): void {
    if (!this.#end) this.onAccepted();
  }

  receive(message: DispatcherMessage): void {
    if (!this.#end) this.onMessage(message);
  }

  onEnd(listener: EndListener): void {
    if (this.#end) listener(this.#end.error, this.#end.leader);
    else this.#listeners.push(listener);
  }

  end(status: Status | undefined): void {
    if (this.#end) return;
    const error = status && fromGrpc(status, this.#addr);
    this.#end = { error, leader: error && (leaderOf(error) || undefined) };
    for (const listener of this.#listeners) listener(this.#end.error, this.#end.leader);
  }
}

/** The host of host:port. */
export function hostOf(addr: string): string {
  return addr.slice(0, addr.lastIndexOf(":"));
}
