import type { Random } from "@creel/shared";
import type { Process, VirtualTime } from "./time.ts";

/** A connection that cannot deliver its data within this time is closed, as by gRPC's keepalive. */
const KEEPALIVE_MS = 5_000;
/** TCP's retransmission timeout. */
const RETRANSMIT_MS = 250;
/** How long the kernel retries the last message of a closed connection. */
const LAST_MESSAGE_MS = 60_000;

/** How unreliable the network is. */
export type Impairment = Pick<Network, "loss" | "duplication" | "maxDelayMs">;

/** The network between the machines, with its current faults. */
export class Network {
  readonly time: VirtualTime;
  readonly #random: Random;
  /** Machines that are switched off. */
  readonly poweredOff = new Set<string>();
  /** Until when each machine's firewall drops the packets of overlay networks. */
  readonly #overlayClosedUntil = new Map<string, number>();
  /** How often each machine's address has changed. */
  readonly #leases = new Map<string, number>();
  /** `a>b`: packets from a to b are dropped. */
  readonly #blocked = new Set<string>();
  /** The fraction of packets that are lost. */
  loss = 0;
  /** The fraction of datagrams that are delivered twice. */
  duplication = 0;
  maxDelayMs = 2;

  constructor(time: VirtualTime, random: Random) {
    this.time = time;
    this.#random = random;
  }

  get machines(): string[] {
    return [...this.#leases.keys()];
  }

  /** Gives the machine its first address, or another one. */
  lease(machine: string): void {
    this.#leases.set(machine, (this.#leases.get(machine) ?? -1) + 1);
  }

  /** The machine's address, which at first is its name. */
  hostOf(machine: string): string {
    const lease = this.#leases.get(machine) ?? 0;
    return lease === 0 ? machine : `${machine}-${lease}`;
  }

  /** The machine's IP address for VXLAN. */
  dataPathOf(machine: string): string {
    return `192.168.${2 + (this.#leases.get(machine) ?? 0)}.${machine.slice("node".length)}`;
  }

  /** Whether packets from the machine arrive at this address. */
  reaches(from: string, host: string): boolean {
    const to = this.#machineAt(host);
    return to !== undefined && !this.isBlocked(from, to);
  }

  /** Whether packets pass in both directions. */
  converses(from: string, host: string): boolean {
    const to = this.#machineAt(host);
    return to !== undefined && !this.isBlocked(from, to) && !this.isBlocked(to, from);
  }

  setOverlayClosed(machine: string, isClosed: boolean): void {
    const until = this.#overlayClosedUntil.get(machine) ?? -Infinity;
    this.#overlayClosedUntil.set(machine, isClosed ? Infinity : Math.min(until, this.time.now));
  }

  /** Whether a firewall has dropped the packets of overlay networks between the two within the last `ms`. */
  wasOverlayClosed(a: string, b: string, ms: number): boolean {
    return [a, b].some((each) => (this.#overlayClosedUntil.get(each) ?? -Infinity) > this.time.now - ms);
  }

  carriesOverlay(a: string, b: string): boolean {
    return this.converses(a, this.hostOf(b)) && !this.wasOverlayClosed(a, b, 0);
  }

  #machineAt(host: string): string | undefined {
    const [machine = ""] = host.split("-");
    return this.hostOf(machine) === host ? machine : undefined;
  }

  block(from: string, to: string): void {
    this.#blocked.add(`${from}>${to}`);
  }

  unblock(from: string, to: string): void {
    this.#blocked.delete(`${from}>${to}`);
  }

  /** Sets loss, duplication of datagrams and the maximum delay of packets. */
  impair({ loss, duplication, maxDelayMs }: Impairment): void {
    this.loss = loss;
    this.duplication = duplication;
    this.maxDelayMs = maxDelayMs;
  }

  /** Ends packet loss, duplication and delays. */
  reset(): void {
    this.loss = 0;
    this.duplication = 0;
    this.maxDelayMs = 2;
  }

  isBlocked(from: string, to: string): boolean {
    return (
      this.poweredOff.has(from) ||
      this.poweredOff.has(to) ||
      (from !== to && this.#blocked.has(`${from}>${to}`))
    );
  }

  /** The random delay of the next packet. */
  delay(): number {
    return 0.2 + this.#random.next() * this.maxDelayMs;
  }

  isLost(): boolean {
    return this.loss > 0 && this.#random.next() < this.loss;
  }

  /** Sends a message without a connection: it may be lost, duplicated, delayed or reordered. */
  datagram(from: Process, to: string, deliver: () => void): void {
    const copies = this.duplication > 0 && this.#random.next() < this.duplication ? 2 : 1;
    for (let copy = 0; copy < copies; copy++) {
      if (this.isLost()) continue;
      this.time.after(this.delay(), () => {
        if (this.reaches(from.machine, to)) deliver();
      });
    }
  }

  /** Opens one direction of a connection. `onLost` is called at the sender if the connection fails. */
  pipe(from: Process, to: Process, onLost: () => void): Pipe {
    return new Pipe(this, from, to, onLost);
  }
}

/** One direction of a connection: delivers messages in order and exactly once, or fails. */
export class Pipe {
  readonly #network: Network;
  readonly #from: Process;
  readonly #to: Process;
  readonly #onLost: () => void;
  #queue: (() => void)[] = [];
  #sending = false;
  #timeoutMs = KEEPALIVE_MS;
  #blockedMs = 0;
  #closed = false;

  constructor(network: Network, from: Process, to: Process, onLost: () => void) {
    this.#network = network;
    this.#from = from;
    this.#to = to;
    this.#onLost = onLost;
  }

  /** `deliver` is called at the receiver. */
  send(deliver: () => void): void {
    if (this.#closed || !this.#from.alive) return;
    this.#queue.push(deliver);
    this.#transmit();
  }

  /** Sends the last message. The kernel keeps trying to deliver it, even after the sender's process has ended. */
  sendLast(deliver: () => void): void {
    if (this.#closed) return;
    this.#queue.push(() => {
      this.#closed = true;
      deliver();
    });
    this.#timeoutMs = LAST_MESSAGE_MS;
    this.#transmit();
  }

  #transmit(): void {
    if (this.#sending) return;
    this.#sending = true;
    const retransmission = this.#network.isLost() ? RETRANSMIT_MS : 0;
    this.#network.time.after(this.#network.delay() + retransmission, () => this.#arrive());
  }

  #arrive(): void {
    if (this.#network.isBlocked(this.#from.machine, this.#to.machine)) {
      this.#blockedMs += RETRANSMIT_MS;
      if (this.#blockedMs >= this.#timeoutMs) this.#fail();
      else this.#network.time.after(RETRANSMIT_MS, () => this.#arrive());
      return;
    }
    if (!this.#to.alive) {
      this.#fail();
      return;
    }
    this.#blockedMs = 0;
    this.#sending = false;
    for (const deliver of this.#queue.splice(0)) deliver();
  }

  #fail(): void {
    this.#closed = true;
    this.#queue = [];
    if (this.#from.alive) this.#onLost();
  }
}
