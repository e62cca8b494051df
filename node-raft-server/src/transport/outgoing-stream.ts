import { backoff, type Clock, type Random, type Timer } from "@creel/shared";
import type { RaftAck, RaftClient, RaftFrame } from "@creel/shared/gen/cluster/v1/raft.ts";
import { type ClientDuplexStream, Metadata } from "@grpc/grpc-js";
import type { Stall } from "../types.ts";

/** Longer messages are split into several frames. */
const MAX_FRAME_BYTES = 512 << 10;
const MIN_BACKOFF_MS = 50;
const MAX_BACKOFF_MS = 500;
/** For the receiver to accept a new stream. Doubles with each attempt, for slow machines. */
const MIN_ACCEPT_TIMEOUT_MS = 2_000;
const MAX_ACCEPT_TIMEOUT_MS = 6_000;
/** A message that is to be acknowledged may take any time, but is lost if no frame leaves for this long. */
const STALL_TIMEOUT_MS = 60_000;

export interface OutgoingStreamOptions {
  from: number;
  to: number;
  address: string;
  clock: Clock;
  random: Random;
  /** Each stream has a new connection: after a failure, grpc-js rejects calls for as long as its next attempt hangs. */
  connect: () => RaftClient;
  stall: () => Stall | undefined;
  maxMessages: number;
  maxBytes: number;
  /** Whether messages are acknowledged by `onLost` or `onArrived`. While one is under way, it stands in for further ones. */
  acknowledge: boolean;
  onLost: () => void;
  onArrived: () => void;
}

interface Outgoing {
  data: Uint8Array;
  offset: number;
  number: number;
}

type Exchange = ClientDuplexStream<RaftFrame, RaftAck>;

/** A stream of messages to one node. It is opened when needed; if it breaks, its queue is dropped. */
export class OutgoingStream {
  readonly #options: OutgoingStreamOptions;
  #client: RaftClient | undefined;
  #stream: Exchange | undefined;
  #queue: Outgoing[] = [];
  #bytes = 0;
  #awaiting = new Set<number>();
  #number = 0;
  #sentAddress = false;
  #blocked = false;
  #failures = 0;
  #backoffTimer: Timer | undefined;
  #acceptTimer: Timer | undefined;
  #stallTimer: Timer | undefined;
  #acceptTimeoutMs = MIN_ACCEPT_TIMEOUT_MS;
  #closed = false;

  constructor(options: OutgoingStreamOptions) {
    this.#options = options;
  }

  send(data: Uint8Array): void {
    if (this.#awaiting.size > 0) return;
    const { maxMessages, maxBytes, onLost: lost } = this.#options;
    const full =
      this.#queue.length >= maxMessages || (this.#bytes > 0 && this.#bytes + data.length > maxBytes);
    if (this.#closed || this.#backoffTimer || full) {
      lost();
      return;
    }
    this.#stream ??= this.#open();
    this.#number += 1;
    this.#queue.push({ data, offset: 0, number: this.#number });
    this.#bytes += data.length;
    if (this.#options.acknowledge) this.#awaiting.add(this.#number);
    this.#watchProgress();
    this.#pump();
  }

  /** The receiver is running: reconnects without waiting for the backoff. */
  wake(): void {
    this.#backoffTimer?.cancel();
    this.#backoffTimer = undefined;
    this.#failures = 0;
  }

  close(): void {
    this.#closed = true;
    this.#backoffTimer?.cancel();
    const isAwaited = this.#awaiting.size > 0;
    this.#drop();
    if (isAwaited) this.#options.onLost();
  }

  #open(): Exchange {
    this.#client = this.#options.connect();
    const stream = this.#client.exchange(new Metadata());
    const broken = () => {
      if (this.#stream === stream) this.#onBroken();
    };
    this.#acceptTimer = this.#options.clock.after(this.#acceptTimeoutMs, () => {
      this.#acceptTimeoutMs = Math.min(MAX_ACCEPT_TIMEOUT_MS, this.#acceptTimeoutMs * 2);
      broken();
    });
    stream.on("metadata", () => {
      if (this.#stream === stream) this.#acceptTimer?.cancel();
      this.#acceptTimeoutMs = MIN_ACCEPT_TIMEOUT_MS;
      this.#failures = 0;
    });
    stream.on("data", (ack: RaftAck) => {
      if (!this.#awaiting.delete(ack.message)) return;
      this.#watchProgress();
      if (ack.accepted) this.#options.onArrived();
      else this.#options.onLost();
    });
    stream.on("drain", () => {
      this.#blocked = false;
      this.#pump();
    });
    stream.on("error", broken);
    stream.on("end", broken);
    return stream;
  }

  #pump(): void {
    while (!this.#blocked && this.#stream && this.#queue.length > 0) {
      const message = this.#queue[0]!;
      const end = Math.min(message.offset + MAX_FRAME_BYTES, message.data.length);
      const more = end < message.data.length;
      const frame = {
        from: this.#options.from,
        to: this.#options.to,
        address: this.#sentAddress ? "" : this.#options.address,
        message: message.number,
        data: message.data.subarray(message.offset, end) as Buffer,
        more,
        stall: this.#options.stall(),
        acknowledge: this.#options.acknowledge,
      };
      const fits = this.#stream.write(frame, () => this.#watchProgress());
      this.#sentAddress = true;
      message.offset = end;
      if (!more) {
        this.#queue.shift();
        this.#bytes -= message.data.length;
      }
      this.#blocked = !fits;
    }
  }

  #watchProgress(): void {
    this.#stallTimer?.cancel();
    if (this.#awaiting.size > 0)
      this.#stallTimer = this.#options.clock.after(STALL_TIMEOUT_MS, () => this.#onBroken());
  }

  #onBroken(): void {
    const lost = this.#options.acknowledge ? this.#awaiting.size : 1;
    this.#drop();
    const jittered =
      backoff(MIN_BACKOFF_MS, MAX_BACKOFF_MS, ++this.#failures) * (0.5 + this.#options.random.next());
    this.#backoffTimer = this.#options.clock.after(jittered, () => {
      this.#backoffTimer = undefined;
    });
    for (let i = 0; i < lost; i += 1) this.#options.onLost();
  }

  #drop(): void {
    this.#acceptTimer?.cancel();
    this.#stallTimer?.cancel();
    const [stream, client] = [this.#stream, this.#client];
    this.#stream = this.#client = undefined;
    stream?.cancel();
    client?.close();
    this.#queue = [];
    this.#bytes = 0;
    this.#awaiting = new Set();
    this.#sentAddress = false;
    this.#blocked = false;
  }
}
