import type { Inbound, RaftOptions, Transport } from "node-raft-server";
import type { Network } from "./network.ts";
import { hostOf } from "./rpc.ts";
import type { Process } from "./time.ts";

interface Member {
  id: number;
  process: Process;
  inbound: Inbound;
  /** Addresses of other members, from their messages. */
  addresses: Map<number, string>;
}

/** Sends Raft messages as datagrams, so that they may be lost, duplicated, delayed and reordered. */
export class RaftTransport {
  readonly #network: Network;
  readonly #members = new Map<string, Member>();

  constructor(network: Network) {
    this.#network = network;
  }

  /** The transport for `openRaft` of the member `id`, which listens at `addr`. */
  transport(process: Process, addr: string, id: number): RaftOptions["transport"] {
    return (inbound) => {
      const member: Member = { id, process, inbound, addresses: new Map() };
      this.#members.set(addr, member);
      const transport: Transport = {
        send: (to, message, snapshot) => {
          const address = member.addresses.get(to.id) || to.address;
          if (address === "") {
            if (snapshot) inbound.snapshotSent(to.id, false);
          } else this.#send(member, addr, { id: to.id, address }, message, snapshot);
        },
        close: () => {
          if (this.#members.get(addr) === member) this.#members.delete(addr);
        },
      };
      return transport;
    };
  }

  #send(
    from: Member,
    addr: string,
    to: { id: number; address: string },
    message: Uint8Array,
    snapshot: boolean,
  ) {
    const { clock } = from.process;
    let accepted = false;
    this.#network.datagram(from.process, hostOf(to.address), () => {
      const member = this.#members.get(to.address);
      if (!member?.process.alive || member.id !== to.id) {
        clock.after(this.#network.delay(), () => from.inbound.unreachable(to.id));
        return;
      }
      member.addresses.set(from.id, addr);
      accepted = member.inbound.deliver(from.id, message, from.inbound.stall?.());
      if (snapshot && accepted)
        clock.after(this.#network.delay(), () => from.inbound.snapshotSent(to.id, true));
    });
    if (snapshot) clock.after(SNAPSHOT_TIMEOUT_MS, () => accepted || from.inbound.snapshotSent(to.id, false));
  }
}

/** A snapshot that is not acknowledged within this time counts as lost. */
const SNAPSHOT_TIMEOUT_MS = 3_000;
