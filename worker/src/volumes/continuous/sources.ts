// The database's side of WAL streaming. Relays one other node to the server's loopback address, where replication is trusted.
import { statfsSync } from "node:fs";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { messageOf } from "@creel/shared";
import { connectWithin } from "@creel/shared/connect-within";
import { DatabaseAccess, type LogOffered, type OfferLog } from "@creel/shared/gen/cluster/v1/continuous.ts";
import { acceptHandOver, type HandedOver } from "@creel/shared/tls";
import type { StepContext, VolumeEnvironment } from "../environment.ts";
import { resolveDataPlace } from "../folders.ts";
import { startRelay } from "../link.ts";
import { TICKET_LENGTH } from "../offers.ts";
import { databaseOf, findDatabaseServer } from "./servers.ts";

/** The first byte of a connection that has reached the database. */
export const CONNECTED = "+";
/** pg_receivewal and the mark query use one each, and those of a broken session may still be open. */
const MAX_CONNECTIONS = 8;

interface Source {
  ticket: string;
  relayTicket: string;
  /** A ticket is for one node, one chain and one run of the server: the next run may have other data. */
  key: string;
  toNodeId: string;
  containerId: string;
  pid: number;
  port: number;
  synchronous: boolean;
  sockets: Set<Duplex>;
}

/** The databases that receivers may reach now, by their volumes. */
export class WalSources {
  readonly #environment: VolumeEnvironment;
  readonly #sources = new Map<string, Source>();

  constructor(environment: VolumeEnvironment) {
    this.#environment = environment;
  }

  /** Configures WAL retention, and issues tickets for the receiving node. Undefined if the database is not running. */
  async offer(context: StepContext, request: OfferLog): Promise<LogOffered | undefined> {
    const { volume, chain } = request.of;
    const { toNodeId, synchronous } = request;
    const database = databaseOf(chain.database);
    const place = await resolveDataPlace(context, volume, 0);
    const server = await findDatabaseServer(context, database, place);
    if (!server || request.end) this.#withdraw(volume);
    if (!server) return undefined;
    const { bavail, bsize } = statfsSync(place.mountpoint);
    const offered = await database.retainWal(context, server, request, bavail * bsize);
    const { id: containerId, state } = server.container;
    const key = [chain.id, toNodeId, containerId, state.pid, synchronous].join();
    if (this.#sources.get(volume)?.key !== key) this.#withdraw(volume);
    if (request.end || toNodeId === "" || !offered.keepsChain) return offered;
    const newTicket = () => Buffer.from(context.random.bytes(TICKET_LENGTH / 2)).toString("hex");
    const source = this.#sources.get(volume) ?? {
      ...{ key, toNodeId, containerId, synchronous },
      ticket: newTicket(),
      relayTicket: newTicket(),
      pid: state.pid,
      port: server.port,
      sockets: new Set<Duplex>(),
    };
    this.#sources.set(volume, source);
    const { user, password } = server;
    return {
      ...offered,
      access: DatabaseAccess.fromPartial({
        ticket: source.ticket,
        relayTicket: source.relayTicket,
        user,
        password,
      }),
    };
  }

  /** Serves another node's connection. Returns false unless the ticket was issued here to that node. */
  serve(socket: TLSSocket, nodeId: string, ticket: string): boolean {
    const source = [...this.#sources.values()].find((each) =>
      [each.ticket, each.relayTicket].includes(ticket),
    );
    if (source?.toNodeId !== nodeId) return false;
    const [oldest] = source.sockets;
    if (source.sockets.size >= MAX_CONNECTIONS) oldest?.destroy();
    track(source, socket);
    this.#relay(socket, source, ticket === source.relayTicket).catch((error: unknown) => {
      this.#environment.logger.debug({ error: messageOf(error) }, "a receiver does not reach its database");
      socket.destroy();
    });
    return true;
  }

  close(): void {
    for (const volume of this.#sources.keys()) this.#withdraw(volume);
  }

  async #relay(socket: TLSSocket, source: Source, handsOver: boolean): Promise<void> {
    const { engine, engineBinary } = this.#environment;
    const { name, state } = await engine.containers.inspect({ id: source.containerId });
    if (state.pid !== source.pid) return void socket.destroy();
    const server = await connectWithin(source.pid, source.port, ["127.0.0.1"], name);
    if (socket.destroyed) return void server.destroy();
    socket.once("close", () => server.destroy());
    server.once("error", () => socket.destroy());
    // the plain ticket only tests the connection
    if (!handsOver) return void socket.resume().end(CONNECTED);
    // Unless commits are synchronous, WAL is batched: each send costs both nodes a wake-up, and the receiver a disk write.
    const args = source.synchronous ? ["client"] : ["client", "--batch"];
    const connection = await new Promise<HandedOver>((resolve) => acceptHandOver(socket, resolve));
    track(source, startRelay(engineBinary, { stdin: server, stdout: server }, connection, args));
  }

  #withdraw(volume: string): void {
    for (const socket of this.#sources.get(volume)?.sockets ?? []) socket.destroy();
    this.#sources.delete(volume);
  }
}

function track({ sockets }: Source, stream: Duplex): void {
  sockets.add(stream);
  stream.once("close", () => sockets.delete(stream));
}
