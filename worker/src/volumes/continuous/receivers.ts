// The side of a stream that gets the log, and stores it in the repository. It goes on while there is no leader.
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { backoff, CreelError, elapsed, invalid, messageOf, Semaphore, sleep } from "@creel/shared";
import {
  type DatabaseAccess,
  LogReceived,
  type ReceiveLog,
} from "@creel/shared/gen/cluster/v1/continuous.ts";
import type { Repository } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { removeTree } from "@creel/shared/remove-tree";
import type { StepContext, VolumeEnvironment } from "../environment.ts";
import { storePiece } from "../log-pieces.ts";
import { LogFolder } from "./log-folder.ts";
import { runSession } from "./session.ts";
import { SPOOL_FULL, spoolUse } from "./spool.ts";

/** From the start of one upload to the next, and after one has failed. */
const STORE_MS = { every: 30_000, again: 5_000 };
const RETRY_MS = { first: 1_000, longest: 15_000 };
/** The answer to `receive` waits so long for a change. */
const WATCH_MS = { streaming: 10_000, otherwise: 2_000 };
const CATCH_UP_MS = 5_000;
const LOOK_MS = 100;
const MAX_QUEUED = 100;

/** The chains whose log this node has. */
export class Receivers {
  readonly #environment: VolumeEnvironment;
  readonly #receivers = new Map<string, Receiver>();
  readonly #turns = new Map<string, Semaphore>();

  constructor(environment: VolumeEnvironment) {
    this.#environment = environment;
  }

  async do(context: StepContext, repository: Repository, request: ReceiveLog): Promise<LogReceived> {
    const { action, chain, until } = request;
    if (!/^[\da-f]{1,32}$/.test(chain.id)) throw invalid("the step names no chain");
    const turns = this.#turns.get(chain.id) ?? new Semaphore(1, MAX_QUEUED);
    this.#turns.set(chain.id, turns);
    const receiver = await turns.run(() => this.#prepare(repository, request), context.signal);
    if (!receiver) return LogReceived.fromPartial({});
    const { piece } = receiver.folder.state;
    if (action === "receive") {
      const was = receiver.streaming;
      await waitFor(context, was ? WATCH_MS.streaming : WATCH_MS.otherwise, () => receiver.streaming !== was);
    } else if (action === "store") {
      await waitFor(context, CATCH_UP_MS, () => !receiver.streaming || piece.until >= until);
      await receiver.store(context.signal);
    }
    return receiver.report();
  }

  /** A folder with all that this node has of a chain, for another node to read. */
  stage(chainId: string): string | undefined {
    const folder = this.#receivers.get(chainId)?.folder;
    folder?.stage();
    return folder?.outgoing;
  }

  /** What they have stays on the disk. */
  async stop(): Promise<void> {
    await Promise.all([...this.#receivers.values()].map((receiver) => receiver.stop()));
  }

  /** The chain's receiver, as the request wants it; undefined if there is none. */
  async #prepare(repository: Repository, request: ReceiveLog): Promise<Receiver | undefined> {
    const { action, chain, series, clusterId, writer, stored } = request;
    const path = join(this.#environment.dir, "logs", chain.id);
    let receiver = this.#receivers.get(chain.id);
    let folder = receiver?.folder ?? LogFolder.open(path);
    // another node has gone on meanwhile, and the database may not have the log between any more
    const isOutdated =
      action === "receive" && folder && Math.max(folder.state.piece.to, folder.state.stored.to) < stored;
    if (isOutdated || action === "close") {
      await receiver?.stop();
      this.#receivers.delete(chain.id);
      receiver = undefined;
    }
    if (action === "receive" && chain.layout && (!folder || isOutdated))
      folder = LogFolder.create(
        path,
        { chain: { ...chain, layout: chain.layout }, series, clusterId, writer },
        stored,
        this.#environment.clock.now().toString(36),
      );
    if (!folder) return undefined;
    receiver ??= new Receiver(this.#environment, folder, repository);
    receiver.repository = repository;
    if (action === "close") {
      if (!request.discards) await receiver.store();
      await removeTree(path);
      return undefined;
    }
    this.#receivers.set(chain.id, receiver);
    if (action !== "receive") return receiver;
    folder.state.owner.writer = writer;
    receiver.run(request.access);
    return receiver;
  }
}

async function waitFor({ clock, signal }: StepContext, ms: number, isDone: () => boolean): Promise<void> {
  for (const end = clock.now() + ms; !isDone() && clock.now() < end && !signal.aborted; )
    await sleep(clock, ms > CATCH_UP_MS ? 5 * LOOK_MS : LOOK_MS, signal);
}

/** Receives and stores the log of one chain. */
class Receiver {
  readonly folder: LogFolder;
  repository: Repository;
  streaming = false;
  readonly #context: StepContext;
  readonly #abort = new AbortController();
  readonly #uploads = new Semaphore(1, MAX_QUEUED);
  #sessions: { ticket: string; abort: AbortController; ended: Promise<void> } | undefined;
  #access: DatabaseAccess | undefined;
  #storing: Promise<void> | undefined;
  /** A session has ended, and may have got more than its last mark says. */
  #hasTail = true;
  #unstoredSince: number | undefined;
  #isFull = false;
  #error = "";
  #storeError = "";

  constructor(environment: VolumeEnvironment, folder: LogFolder, repository: Repository) {
    this.folder = folder;
    this.repository = repository;
    const tempDir = join(folder.path, "temp");
    mkdirSync(tempDir, { recursive: true, mode: 0o700 });
    this.#context = { ...environment, operationId: "", tempDir, signal: this.#abort.signal, progress() {} };
  }

  /** Keeps storing, and with `access` receiving. */
  run(access: DatabaseAccess | undefined): void {
    this.#storing ??= this.#keepStoring();
    const before = this.#sessions;
    this.#access = access ?? this.#access;
    if (!access || access.ticket === before?.ticket) return;
    before?.abort.abort(new CreelError("stopped", { what: "the receiver" }));
    this.streaming = false;
    this.#error = "";
    const abort = new AbortController();
    const signal = AbortSignal.any([abort.signal, this.#abort.signal]);
    const ended = Promise.resolve(before?.ended).then(() =>
      this.#keepReceiving({ ...this.#context, signal }),
    );
    this.#sessions = { ticket: access.ticket, abort, ended };
  }

  async stop(): Promise<void> {
    this.#abort.abort(new CreelError("stopped", { what: "the receiver" }));
    await Promise.all([this.#sessions?.ended, this.#storing]);
    // an upload that a step has asked for ends too
    await this.#uploads.run(async () => {});
  }

  /** Stores all that has arrived. */
  store(signal?: AbortSignal): Promise<void> {
    const context = {
      ...this.#context,
      signal: AbortSignal.any([this.#abort.signal, ...(signal ? [signal] : [])]),
    };
    return this.#uploads.run(async () => {
      const began = context.clock.now();
      const hadTail = this.#hasTail;
      this.#hasTail = false;
      try {
        this.folder.save();
        const piece = this.folder.stage();
        if (piece.to > piece.from || piece.until > 0) {
          const { outgoing: path, state } = this.folder;
          const lockMarker = join(this.folder.path, "may-have-locks");
          await storePiece(
            context,
            this.repository,
            { ...state.owner, folderId: state.id, path, lockMarker },
            piece,
          );
          this.folder.stored(piece, this.#isTight());
        }
        this.#unstoredSince = this.#hasUnstored() ? began : undefined;
        this.#storeError = "";
      } catch (error) {
        this.#hasTail ||= hadTail;
        this.#unstoredSince ??= began;
        this.#storeError = messageOf(error);
        throw error;
      }
    }, context.signal);
  }

  report(): LogReceived {
    const { piece, stored } = this.folder.state;
    const now = this.#context.clock.now();
    return {
      piece: { ...piece },
      stored: stored.to,
      storedUntil: piece.to > stored.to ? stored.until : piece.until,
      streaming: this.streaming,
      error: this.#error,
      lag: this.folder.lag,
      unstoredFor: now - (this.#unstoredSince ?? now),
      storeError: this.#storeError,
      full: this.#isFull,
    };
  }

  /** Whether the folder has whole files that an upload should free now. */
  #isTight(): boolean {
    const { piece, owner } = this.folder.state;
    return (
      piece.to - piece.from >= owner.chain.layout.segmentBytes &&
      (this.#isFull || spoolUse(this.folder) > 0.5)
    );
  }

  #hasUnstored(): boolean {
    const { piece, stored } = this.folder.state;
    return piece.to > stored.to || this.#hasTail;
  }

  async #keepReceiving(context: StepContext): Promise<void> {
    const { clock, signal } = context;
    for (let failures = 1; !signal.aborted && this.#access; failures++) {
      const onStream = () => {
        this.streaming = !signal.aborted;
        this.#isFull = false;
        failures = 1;
        if (this.#hasUnstored()) this.#unstoredSince ??= clock.now();
      };
      await runSession(context, this.folder, this.#access, onStream).catch((error: unknown) => {
        if (!signal.aborted) this.#error = messageOf(error);
        this.#isFull = error === SPOOL_FULL;
      });
      this.#hasTail ||= this.streaming || signal.aborted;
      this.streaming = false;
      await sleep(clock, backoff(RETRY_MS.first, RETRY_MS.longest, failures), signal);
    }
  }

  async #keepStoring(): Promise<void> {
    const { clock, signal, logger } = this.#context;
    for (let next = 0; ; ) {
      await sleep(clock, STORE_MS.again, signal);
      if (signal.aborted) return;
      try {
        const isTight = this.#isTight();
        if (elapsed(clock) < next && !isTight) continue;
        next = elapsed(clock) + STORE_MS.every - STORE_MS.again / 2;
        if (this.#hasUnstored() || isTight) await this.store();
        else this.folder.save();
      } catch (error) {
        if (!signal.aborted) logger.warn({ error: messageOf(error) }, "could not store a database's log");
        next = 0;
      }
    }
  }
}
