// The sending side of a volume move. An offer lets one other node read a volume with rsync, authorized by a random ticket.

import { mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import { messageOf, type Timer } from "@creel/shared";
import type { Offer, Offered } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { acceptHandOver, type HandedOver } from "@creel/shared/tls";
import { serveBlocks } from "./blocks.ts";
import { changesOf } from "./changes.ts";
import type { StepContext, VolumeEnvironment } from "./environment.ts";
import { startRelay } from "./link.ts";
import { DATA, type Mirror } from "./mirror.ts";
import { OWN_ENTRIES } from "./mount-points.ts";
import { requireProgram, startProgram } from "./programs.ts";
import { dataVolume, requireUnused } from "./volume.ts";

/** An offer expires after being unused for this long. */
const IDLE_MS = 600_000;
/** Length of the ticket that another node sends at the start of a connection. */
export const TICKET_LENGTH = 32;
const TICKET_TIMEOUT_MS = 30_000;

/** Takes a path, a mount point and a command. Only that command sees the mount. */
const WITH_BIND_MOUNT = [
  "unshare",
  "--mount",
  "sh",
  "-c",
  'mount -n --rbind "$1" "$2" && shift 2 && exec "$@"',
  "sh",
];

type Tickets = Pick<Offered, "relayTicket" | "blockTicket">;

interface OpenOffer extends Tickets {
  nodeId: string;
  /** The path that is served for `blockTicket`. */
  data: string | undefined;
  /** An optional command prefix for rsync. */
  wrapper: string[];
  /** Path of the rsync daemon's configuration file. */
  file: string;
  expiry?: Timer;
}

/** The volumes that other nodes may read now. */
export class VolumeOffers {
  readonly #environment: VolumeEnvironment;
  readonly #open = new Set<OpenOffer>();
  readonly #streams = new Set<Duplex>();

  constructor(environment: VolumeEnvironment) {
    this.#environment = environment;
  }

  /** Offers a volume. Returns the tickets, and the size or changed files for this pass. */
  async add(context: StepContext, offer: Offer): Promise<Offered> {
    await context.places.require(offer.volume, "read");
    const volume = await dataVolume(context, offer.volume, offer.createdAt);
    const path = volume.mountpoint;
    requireProgram("rsync");
    if (offer.last) await requireUnused(context, volume);
    const offered = { ...(await changesOf(context, path, offer)), labels: volume.labels };
    return { ...offered, ...this.addFolder(path, offer.toNodeId) };
  }

  /** Returns the tickets with which the node reads a folder. */
  addFolder(path: string, nodeId: string): Tickets {
    return this.#add(path, nodeId);
  }

  /** Offers a mirror, whose large files the node can also read block by block. */
  addMirror({ dir, path }: Mirror, nodeId: string): Tickets {
    return this.#add(dir, nodeId, path);
  }

  /** Offers a folder or file as if it were its own mirror, and writes nothing to its disk. */
  addAsMirror(data: string, nodeId: string): Tickets {
    const isFolder = statSync(data).isDirectory();
    const root = join(this.#environment.runDir, isFolder ? "folder-offer" : "file-offer");
    const mountPoint = join(root, DATA);
    mkdirSync(isFolder ? mountPoint : root, { recursive: true, mode: 0o700 });
    if (!isFolder) writeFileSync(mountPoint, "");
    return this.#add(root, nodeId, data, [...WITH_BIND_MOUNT, data, mountPoint]);
  }

  #add(path: string, nodeId: string, data?: string, wrapper: string[] = []): Tickets {
    const { random, runDir } = this.#environment;
    const randomId = () => Buffer.from(random.bytes(TICKET_LENGTH / 2)).toString("hex");
    const tickets = { relayTicket: randomId(), blockTicket: data && randomId() };
    mkdirSync(runDir, { recursive: true, mode: 0o700 });
    // not named after a ticket, since all users of the machine see rsync's arguments
    const file = join(runDir, `rsyncd-${randomId()}.conf`);
    // In a chroot, so that no link that a task makes meanwhile leads out of the volume.
    const settings = { path, "use chroot": "yes", "read only": "yes", uid: 0, gid: 0, "numeric ids": "yes" };
    const lines = Object.entries(settings).map(([key, value]) => `${key} = ${value}`);
    if (data) lines.push(`exclude = ${OWN_ENTRIES.map((name) => `/${DATA}/${name}`).join(" ")}`);
    writeFileSync(file, ["reverse lookup = no", "[data]", ...lines, "munge symlinks = no", ""].join("\n"));
    const open = { ...tickets, nodeId, file, data, wrapper };
    this.#open.add(open);
    this.#renew(open);
    return tickets;
  }

  /** Serves another node's connection, which begins with a ticket. Unknown tickets are passed to `fallback`. */
  serve(socket: TLSSocket, nodeId: string, fallback: (ticket: string) => boolean): void {
    const timer = this.#environment.clock.after(TICKET_TIMEOUT_MS, () => socket.destroy());
    this.#track(socket);
    const onReadable = () => {
      const ticket = socket.read(TICKET_LENGTH)?.toString();
      if (ticket === undefined) return;
      socket.off("readable", onReadable);
      timer.cancel();
      const offers = [...this.#open].filter((offer) => offer.nodeId === nodeId);
      const relayed = offers.find((offer) => offer.relayTicket === ticket);
      const byBlocks = offers.find((offer) => offer.blockTicket === ticket);
      if (byBlocks?.data) void this.#sendBlocks(socket, byBlocks, byBlocks.data);
      else if (relayed) acceptHandOver(socket, (connection) => this.#send(socket, relayed, connection));
      else if (!attempt(() => fallback(ticket))) socket.destroy();
    };
    socket.on("readable", onReadable);
  }

  /** Ends all transfers. */
  close(): void {
    for (const stream of this.#streams) stream.destroy();
    for (const offer of this.#open) this.#remove(offer);
  }

  #track(stream: Duplex): void {
    this.#streams.add(stream);
    stream.once("close", () => this.#streams.delete(stream));
  }

  async #sendBlocks(socket: TLSSocket, offer: OpenOffer, data: string): Promise<void> {
    offer.expiry?.cancel();
    try {
      await serveBlocks(socket, data);
      socket.destroySoon();
    } catch (error) {
      this.#environment.logger.warn(
        { error: messageOf(error) },
        "could not send the changed blocks of a file",
      );
      socket.destroy();
    }
    this.#renew(offer);
  }

  /** Starts rsync and its relay, which run until the connection has closed. */
  #send(socket: Duplex, offer: OpenOffer, connection: HandedOver): void {
    const command = ["rsync", "--server", "--daemon", `--config=${offer.file}`, "--log-file=/dev/null", "."];
    const rsync = attempt(() => startProgram([...offer.wrapper, ...command]));
    const { engineBinary } = this.#environment;
    const link =
      rsync &&
      attempt(() =>
        startRelay(
          engineBinary,
          rsync.on("error", () => socket.destroy()),
          connection,
        ),
      );
    const end = () => {
      socket.destroy();
      rsync?.kill("SIGKILL");
      for (const pipe of rsync?.stdio ?? []) pipe?.destroy();
      this.#renew(offer);
    };
    if (!link) {
      end();
      return;
    }
    offer.expiry?.cancel();
    rsync.stdin.on("error", () => {});
    rsync.stderr.resume();
    this.#track(link);
    link.once("close", end);
  }

  #renew(offer: OpenOffer): void {
    offer.expiry?.cancel();
    if (this.#open.has(offer))
      offer.expiry = this.#environment.clock.after(IDLE_MS, () => this.#remove(offer));
  }

  #remove(offer: OpenOffer): void {
    offer.expiry?.cancel();
    rmSync(offer.file, { force: true });
    this.#open.delete(offer);
  }
}

function attempt<T>(work: () => T): T | undefined {
  try {
    return work();
  } catch {
    // the other node reports that the connection has ended
    return undefined;
  }
}
