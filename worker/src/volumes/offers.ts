// The side of a move that has the data: it lets one other node read a volume with rsync.
import { mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import type { Timer } from "@creel/shared";
import { type Offer, Offered } from "@creel/shared/gen/cluster/v1/volumes.ts";
import type { StepContext, VolumeEnvironment } from "./environment.ts";
import {
  changedAfter,
  FILE_TIME_LAG_MS,
  flush,
  requireProgram,
  runProgram,
  startProgram,
} from "./programs.ts";
import { dataVolume, requireUnused } from "./volume.ts";

/** An offer ends when nobody has used it for so long. */
const IDLE_MS = 600_000;
/** The characters with which a connection of another node begins. */
export const TICKET_LENGTH = 32;
const TICKET_TIMEOUT_MS = 30_000;

interface OpenOffer {
  nodeId: string;
  /** rsync's configuration. */
  file: string;
  expiry: Timer;
}

/** The volumes that other nodes may read now. */
export class Offers {
  readonly #environment: VolumeEnvironment;
  readonly #open = new Map<string, OpenOffer>();
  readonly #sockets = new Set<Duplex>();

  constructor(environment: VolumeEnvironment) {
    this.#environment = environment;
  }

  /** Returns the ticket with which the node reads the volume, and what it has to know for this pass. */
  async add(context: StepContext, offer: Offer): Promise<Offered> {
    const { clock, random, runDir } = context;
    const volume = await dataVolume(context, offer.volume, offer.createdAt);
    const path = volume.mountpoint;
    requireProgram("rsync");
    if (offer.last) await requireUnused(context, volume);
    const ticket = Buffer.from(random.bytes(TICKET_LENGTH / 2)).toString("hex");
    const offered = Offered.fromPartial({ ticket, at: clock.now(), labels: volume.labels });
    if (!offer.last) await flush(context, path);
    if (offer.changedSince === 0) {
      offered.bytes =
        Number.parseInt(String((await runProgram(context, ["du", "-sB1", path])).output), 10) || 0;
    } else {
      const since = changedAfter(offer.changedSince - FILE_TIME_LAG_MS);
      const find = ["find", ".", "-ignore_readdir_race", "-type", "f", ...since, "-print0"];
      const { output } = await runProgram(context, find, { cwd: path });
      if (output) offered.changed = output;
      else offered.allChanged = true;
    }
    mkdirSync(runDir, { recursive: true, mode: 0o700 });
    const file = join(runDir, `rsyncd-${ticket}.conf`);
    // In a chroot, so that no link that a task makes meanwhile leads out of the volume.
    const settings = { path, "use chroot": "yes", "read only": "yes", uid: 0, gid: 0, "numeric ids": "yes" };
    const lines = Object.entries(settings).map(([key, value]) => `${key} = ${value}`);
    writeFileSync(file, ["reverse lookup = no", "[data]", ...lines, "munge symlinks = no", ""].join("\n"));
    this.#open.set(ticket, { nodeId: offer.toNodeId, file, expiry: this.#expire(ticket) });
    return offered;
  }

  /** Serves a connection of another node, which begins with a ticket. `takes` gets those of other kinds. */
  serve(socket: Duplex, nodeId: string, takes: (ticket: string) => boolean): void {
    const timer = this.#environment.clock.after(TICKET_TIMEOUT_MS, () => socket.destroy());
    this.#sockets.add(socket);
    socket.once("close", () => this.#sockets.delete(socket));
    const onReadable = () => {
      const ticket = socket.read(TICKET_LENGTH)?.toString();
      if (ticket === undefined) return;
      socket.off("readable", onReadable);
      timer.cancel();
      const offer = this.#open.get(ticket);
      try {
        if (offer?.nodeId === nodeId) return this.#send(socket, ticket, offer);
        if (takes(ticket)) return;
      } catch {
        // the other node reports that the connection has ended
      }
      socket.destroy();
    };
    socket.on("readable", onReadable);
  }

  /** Ends all transfers. */
  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    for (const ticket of this.#open.keys()) this.#remove(ticket);
  }

  #send(socket: Duplex, ticket: string, offer: OpenOffer): void {
    const child = startProgram([
      "rsync",
      "--server",
      "--daemon",
      `--config=${offer.file}`,
      "--log-file=/dev/null",
      ".",
    ]);
    offer.expiry.cancel();
    child.on("error", () => socket.destroy());
    child.stdin.on("error", () => {});
    child.stderr.resume();
    socket.pipe(child.stdin);
    child.stdout.pipe(socket);
    socket.once("close", () => {
      child.kill("SIGKILL");
      for (const pipe of child.stdio) pipe?.destroy();
      offer.expiry.cancel();
      offer.expiry = this.#expire(ticket);
    });
  }

  #expire(ticket: string): Timer {
    return this.#environment.clock.after(IDLE_MS, () => this.#remove(ticket));
  }

  #remove(ticket: string): void {
    const offer = this.#open.get(ticket);
    if (!offer) return;
    offer.expiry.cancel();
    rmSync(offer.file, { force: true });
    this.#open.delete(ticket);
  }
}
