import { once } from "node:events";
import type { Socket } from "node:net";
import { networkInterfaces } from "node:os";
import { createServer, type Server, type TLSSocket } from "node:tls";
import type { ApiContext } from "@creel/api";
import { apiCertificate } from "@creel/manager";
import { CreelError, messageOf, messageWithHint, systemRandom, type Timer } from "@creel/shared";
import type { User, UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { Guests } from "@creel/shared/tls";
import { FailedHandshakes } from "./failed-handshakes.ts";
import { UserSession } from "./session.ts";

/** Limit on unauthenticated connections. A new one evicts the oldest. */
const MAX_GUESTS = 256;
const MAX_GUEST_MS = 10_000;
/** How long the port stays open after the last user is removed, so that they get an explanation. */
const LINGER_MS = 24 * 60 * 60_000;
/** One command opens several connections, which get one entry in the audit log. */
const AUDIT_DEDUP_MS = 5_000;
const RETRY_MS = 5_000;
const TCP_KEEP_ALIVE_MS = 30_000;

/** Where this manager listens for users, and the address that it advertises. */
export interface UsersEndpoint {
  host: string;
  port: number;
  advertised: string;
}

/** A manager's TLS port for users. It is open only while the cluster has users. */
export class UserListener {
  readonly #context: ApiContext;
  readonly #endpoint: UsersEndpoint;
  readonly #guests: Guests;
  readonly #failures: FailedHandshakes;
  /** By the fingerprint of the user's certificate. */
  readonly #sessions = new Map<string, UserSession<TLSSocket>>();
  /** When a former user's attempt from an address was last recorded. */
  readonly #recorded = new Map<string, number>();
  #directory: UserDirectory | undefined;
  #server: Server | undefined;
  /** The CA and host names for which the current server certificate was issued. */
  #certified = "";
  #pending: Promise<void> = Promise.resolve();
  #timer: Timer | undefined;
  #error = "";

  constructor(context: ApiContext, endpoint: UsersEndpoint) {
    this.#context = context;
    this.#endpoint = endpoint;
    this.#guests = new Guests(context.clock, MAX_GUESTS, MAX_GUEST_MS);
    this.#failures = new FailedHandshakes(context.clock);
  }

  /** For `docker info`. */
  warnings(): string[] {
    return this.#error === "" ? [] : [`WARNING: users cannot connect to this manager: ${this.#error}`];
  }

  /** Replaces the set of users; undefined closes the port. Resolves once the port has been reconciled. */
  update(directory: UserDirectory | undefined): Promise<void> {
    this.#directory = directory;
    for (const [fingerprint, session] of this.#sessions) {
      const user = directory?.users.find((each) => each.fingerprint === fingerprint);
      if (!user || `${user.stacks}` !== `${session.user.stacks}`) session.end();
    }
    this.#pending = this.#pending.then(() => this.#reconcile());
    return this.#pending;
  }

  async #reconcile(): Promise<void> {
    const { clock, logger } = this.#context;
    const directory = this.#directory;
    const reconcileAfter = (ms: number) => {
      this.#timer = clock.after(ms, () => void this.update(this.#directory));
    };
    this.#timer?.cancel();
    const openFor =
      directory?.users.length === 0 ? directory.lastRemoval + LINGER_MS - clock.now() : undefined;
    if (!directory || (openFor !== undefined && openFor <= 0)) return this.#close();
    try {
      await this.#open(directory);
      this.#error = "";
      if (openFor !== undefined) reconcileAfter(openFor);
    } catch (error) {
      if (this.#error === "") logger.error({ error: messageOf(error) }, "cannot serve users; retrying");
      this.#error = messageOf(error);
      reconcileAfter(RETRY_MS);
    }
  }

  async #open(directory: UserDirectory): Promise<void> {
    const { caCertificate: ca, caKey } = directory;
    const hosts = this.#hosts(directory);
    const certified = JSON.stringify([ca, hosts]);
    if (this.#server && certified === this.#certified) return;
    const own = await apiCertificate(
      { certificate: ca, key: caKey },
      hosts,
      this.#context.clock.now(),
      systemRandom,
    );
    const secure = { ...own, ca, minVersion: "TLSv1.3" as const };
    if (this.#server) this.#server.setSecureContext(secure);
    else {
      // accept any client, so that a non-user gets a readable error instead of a TLS alert
      const options = { requestCert: true, rejectUnauthorized: false, noDelay: true };
      const server = createServer({ ...secure, ...options }, (socket) => this.#onSecureConnection(socket));
      server.prependListener("connection", (socket: Socket) => this.#onConnection(socket));
      server.on("tlsClientError", (_, socket) => socket.destroy());
      const { host, port } = this.#endpoint;
      await once(server.listen({ host, port }), "listening");
      // an accept error, such as running out of file descriptors, must not stop the listener
      server.on("error", () => {});
      this.#server = server;
    }
    this.#certified = certified;
  }

  #close(): void {
    this.#server?.close();
    this.#server = undefined;
    this.#error = "";
    this.#guests.closeAll();
  }

  /** All names under which users may know this manager. */
  #hosts({ users }: UserDirectory): string[] {
    const { advertised } = this.#endpoint;
    const local = Object.values(networkInterfaces()).flatMap((addresses) =>
      (addresses ?? []).filter(({ family }) => family === "IPv4").map(({ address }) => address),
    );
    const named = users.flatMap(({ hosts }) => hosts);
    return [...new Set([advertised, this.#context.hostname(), "localhost", ...local, ...named])].sort();
  }

  #onConnection(socket: Socket): void {
    const address = socket.remoteAddress ?? "";
    if (!this.#failures.begin(address)) return void socket.destroy();
    this.#guests.add(socket);
  }

  #onSecureConnection(socket: TLSSocket): void {
    socket.on("error", () => socket.destroy());
    const user = this.#authenticate(socket);
    if (typeof user === "string") {
      this.#auditRejection(socket, user);
      this.#reject(socket, user);
      return;
    }
    this.#guests.release(socket);
    this.#failures.succeeded(socket.remoteAddress ?? "");
    // attached clients half-close the connection and keep reading
    socket.allowHalfOpen = true;
    socket.setKeepAlive(true, TCP_KEEP_ALIVE_MS);
    const { fingerprint } = user;
    const identify = (connection: TLSSocket) => ({
      via: "tcp" as const,
      certificate: () => connection.getPeerX509Certificate()?.toString(),
      origin: async () => ({ user: user.name, via: "tls", from: connection.remoteAddress }),
    });
    const session =
      this.#sessions.get(fingerprint) ??
      new UserSession(user, this.#context, identify, () => this.#sessions.delete(fingerprint));
    this.#sessions.set(fingerprint, session);
    session.add(socket).catch((error: unknown) => {
      this.#context.logger.error({ user: user.name, error: messageOf(error) }, "cannot serve a user");
      session.end();
    });
  }

  /** Returns the user whose fingerprint matches the client certificate, or the reason for rejecting it. */
  #authenticate(socket: TLSSocket): User | string {
    const { fingerprint256, subject } = socket.getPeerCertificate();
    if (fingerprint256 === undefined) return "the client has sent no certificate";
    const users = this.#directory?.users ?? [];
    const user = users.find(({ fingerprint }) => fingerprint === fingerprint256);
    if (user && user.expiresAt > this.#context.clock.now()) return user;
    if (user)
      return `the certificate of the user ${user.name} expired at ${new Date(user.expiresAt).toISOString()}`;
    if (!socket.authorized) return "the client's certificate is not that of a user of this cluster";
    const isReplaced = users.some(({ name }) => name === subject.CN);
    return `the user ${subject.CN} ${isReplaced ? "has a newer certificate" : "was removed"}`;
  }

  /** Audits a rejected former user. Unknown clients are skipped: they could flood the log under any name. */
  #auditRejection(socket: TLSSocket, reason: string): void {
    const { audit, clock, hostname } = this.#context;
    const { fingerprint256, subject } = socket.getPeerCertificate();
    const expired = this.#directory?.users.find(({ fingerprint }) => fingerprint === fingerprint256);
    if (!socket.authorized && !expired) return;
    const [User, From, now] = [String(subject.CN), socket.remoteAddress, clock.now()];
    for (const [key, at] of this.#recorded) if (at <= now - AUDIT_DEDUP_MS) this.#recorded.delete(key);
    if (this.#recorded.has(`${User} ${From}`)) return;
    this.#recorded.set(`${User} ${From}`, now);
    const entry = { Time: new Date(now).toISOString(), User, Via: "tls", From, Node: hostname() };
    audit.add("refused", { ...entry, Action: "connect", Object: "", Detail: reason, Result: "refused" });
  }

  /** Responds with 401 without parsing the request, so that no API code is exposed to unauthenticated clients. */
  #reject(socket: TLSSocket, reason: string): void {
    const error = new CreelError("not_a_user", { node: this.#context.hostname(), reason });
    const body = JSON.stringify({ message: messageWithHint(error) });
    const head = `HTTP/1.1 401 Unauthorized\r\nContent-Type: application/json\r\nContent-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n`;
    // clients do not accept a response before they have sent their request
    socket.once("data", (start: Buffer) => socket.end(start.includes("HEAD /") ? head : head + body));
  }
}
