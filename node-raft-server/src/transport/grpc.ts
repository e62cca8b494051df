import { type Clock, CreelError, invalid, type Random, systemRandom, toGrpc } from "@creel/shared";
import {
  type RaftAck,
  type RaftClient,
  RaftFrame,
  RaftService,
  type RaftServer as RaftServiceImplementation,
} from "@creel/shared/gen/cluster/v1/raft.ts";
import { Metadata, type ServerDuplexStream } from "@grpc/grpc-js";
import type { Inbound, Peer, Transport } from "../types.ts";
import { MessageAssembler } from "./message-assembler.ts";
import { OutgoingStream } from "./outgoing-stream.ts";

const MAX_MESSAGES = 4096;
const MAX_BYTES = 64 << 20;
const MAX_MESSAGE_BYTES = 1 << 30;
const ANNOUNCE_TIMEOUT_MS = 6_000;
const RECHECK_MS = 1_000;

/** A call of the Raft service, as the server sees it. */
export type RaftCall = ServerDuplexStream<RaftFrame, RaftAck>;

/** Options of {@link grpcTransport}. */
export interface GrpcTransportOptions {
  /** This node's Raft id. */
  id: number;
  /** This node's address (host:port), which is sent to the others. */
  address: string;
  clock: Clock;
  /** Opens a client with a connection of its own for that peer; the transport closes it. */
  open: (peer: Peer) => RaftClient;
  /**
   * Returns a check that throws if the caller is not authorized to act as node `from`. It is repeated while
   * the caller sends.
   */
  guard?: (call: RaftCall, from: number) => () => void;
  random?: Random;
}

/** The gRPC service to serve, and the transport for `openRaft`. */
export interface GrpcTransport {
  service: typeof RaftService;
  implementation: RaftServiceImplementation;
  transport: (inbound: Inbound) => Transport;
}

interface Link {
  address: string;
  messages: OutgoingStream;
  /** Snapshots have their own stream, so that they do not delay heartbeats. */
  snapshots: OutgoingStream;
}

/** Sends Raft messages over gRPC, with a client and bounded queues for each node. Messages may be lost. */
export function grpcTransport(options: GrpcTransportOptions): GrpcTransport {
  const transport = new Grpc(options);
  return {
    service: RaftService,
    implementation: { exchange: (call) => transport.serve(call) },
    transport: (inbound) => {
      transport.inbound = inbound;
      return transport;
    },
  };
}

class Grpc implements Transport {
  inbound: Inbound | undefined;
  readonly #options: GrpcTransportOptions;
  readonly #links = new Map<number, Link>();
  readonly #calls = new Set<RaftCall>();
  /** Nodes' addresses from their own messages, which may be newer than those in the log. */
  readonly #addresses = new Map<number, string>();
  #closed = false;

  constructor(options: GrpcTransportOptions) {
    this.#options = options;
  }

  send(to: Peer, message: Uint8Array, snapshot: boolean): void {
    const address = this.#addresses.get(to.id) || to.address;
    if (this.#closed || !address) {
      if (snapshot) this.inbound?.snapshotSent(to.id, false);
      return;
    }
    let link = this.#links.get(to.id);
    if (link && link.address !== address) {
      this.#drop(to.id, link);
      link = undefined;
    }
    link ??= this.#link({ id: to.id, address });
    if (snapshot) link.snapshots.send(message);
    else link.messages.send(message);
  }

  /** Opens a separate stream, and sends only the empty first frame of a message that is never completed. */
  announce(to: Peer): void {
    const { id, address, open } = this.#options;
    if (this.#closed || !to.address) return;
    const client = open({ id: to.id, address: this.#addresses.get(to.id) || to.address });
    const stream = client.exchange(new Metadata(), { deadline: Date.now() + ANNOUNCE_TIMEOUT_MS });
    // the caller retries until it learns of a leader
    stream.on("error", () => {});
    stream.on("status", () => client.close());
    stream.resume();
    stream.end(RaftFrame.fromPartial({ from: id, to: to.id, address, more: true }));
  }

  /** Receives a stream of messages from another node. */
  serve(call: RaftCall): void {
    const assembler = new MessageAssembler(MAX_MESSAGE_BYTES);
    let check: ((frame: RaftFrame) => void) | undefined;
    if (this.#closed || !this.inbound) {
      this.#fail(call, stopped());
      return;
    }
    this.#calls.add(call);
    // confirms the stream to the caller
    call.sendMetadata(new Metadata());
    call.on("data", (frame: RaftFrame) => {
      if (call.writableEnded) return;
      try {
        if (check) check(frame);
        else {
          check = this.#admit(call, frame);
          this.#onSenderRunning(frame);
        }
        if (frame.more && frame.data.length > 0) this.inbound?.partArrived?.();
        const message = assembler.add(frame);
        if (!message) return;
        const accepted = this.inbound!.deliver(frame.from, message, frame.stall);
        if (frame.acknowledge) call.write({ message: frame.message, accepted });
      } catch (error) {
        this.#fail(call, error);
      }
    });
    const remove = () => this.#calls.delete(call);
    call.on("end", () => {
      remove();
      call.end();
    });
    call.on("error", remove);
    call.on("close", remove);
    call.on("cancelled", remove);
  }

  close(): void {
    this.#closed = true;
    this.inbound = undefined;
    for (const [id, link] of this.#links) this.#drop(id, link);
    for (const call of this.#calls) this.#fail(call, stopped());
  }

  /** `destroy` would send no status, and the caller would go on writing to a stream that nobody reads. */
  #fail(call: RaftCall, error: unknown): void {
    this.#calls.delete(call);
    call.emit("error", toGrpc(error));
  }

  /** Checks a stream's first frame, and returns the check of the others. */
  #admit(call: RaftCall, { from, to }: RaftFrame): (frame: RaftFrame) => void {
    const { id, guard, clock } = this.#options;
    if (to !== id) throw invalid(`message for raft node ${to} sent to raft node ${id}`);
    const authorize = guard?.(call, from);
    authorize?.();
    let authorizedAt = clock.now();
    return (frame) => {
      if (frame.from !== from) throw new CreelError("permission_denied", { role: "manager", method: "Raft" });
      if (Math.abs(clock.now() - authorizedAt) < RECHECK_MS) return;
      authorize?.();
      authorizedAt = clock.now();
    };
  }

  /** Cancels the reconnect backoff of this node's streams to the sender of `frame`. */
  #onSenderRunning(frame: RaftFrame): void {
    if (frame.address) this.#addresses.set(frame.from, frame.address);
    const link = this.#links.get(frame.from);
    link?.messages.wake();
    link?.snapshots.wake();
  }

  #link(peer: Peer): Link {
    const common = {
      from: this.#options.id,
      to: peer.id,
      address: this.#options.address,
      clock: this.#options.clock,
      random: this.#options.random ?? systemRandom,
      connect: () => this.#options.open(peer),
      stall: () => this.inbound?.stall?.(),
    };
    const link: Link = {
      address: peer.address,
      messages: new OutgoingStream({
        ...common,
        maxMessages: MAX_MESSAGES,
        maxBytes: MAX_BYTES,
        acknowledge: false,
        onLost: () => this.inbound?.unreachable(peer.id),
        onArrived: () => {},
      }),
      snapshots: new OutgoingStream({
        ...common,
        maxMessages: 1,
        maxBytes: MAX_MESSAGE_BYTES,
        acknowledge: true,
        onLost: () => this.inbound?.snapshotSent(peer.id, false),
        onArrived: () => this.inbound?.snapshotSent(peer.id, true),
      }),
    };
    this.#links.set(peer.id, link);
    return link;
  }

  #drop(id: number, link: Link): void {
    this.#links.delete(id);
    link.messages.close();
    link.snapshots.close();
  }
}

const stopped = (): CreelError => new CreelError("stopped", { what: "the Raft server" });
