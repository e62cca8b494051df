// The receiving side of WAL streaming: spools the WAL on disk and uploads it to the repository. Keeps running without a leader.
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
import { uploadWalRange } from "../wal-ranges.ts";
import { RewindCheck } from "./rewind-check.ts";
import { runSession } from "./session.ts";
import { SPOOL_FULL, spoolUse } from "./spool.ts";
import { WalDirectory } from "./wal-directory.ts";

/** Interval between the starts of uploads, and the retry delay after a failure. */
const UPLOAD_MS = { every: 30_000, retry: 5_000 };
const RETRY_MS = { first: 1_000, longest: 15_000 };
/** The `receive` action is a long poll, which waits this long for the streaming state to change. */
const WATCH_MS = { streaming: 10_000, otherwise: 2_000 };
const CATCH_UP_MS = 5_000;
const POLL_MS = 100;
const MAX_QUEUED = 100;

/** This node's WAL receivers, one per chain. */
export class WalReceivers {
  readonly #environment: VolumeEnvironment;
  readonly #receivers = new Map<string, Receiver>();
  readonly #locks = new Map<string, Semaphore>();

  constructor(environment: VolumeEnvironment) {
    this.#environment = environment;
  }

  async handle(context: StepContext, repository: Repository, request: ReceiveLog): Promise<LogReceived> {
    const { action, chain, until } = request;
    if (!/^[\da-f]{1,32}$/.test(chain.id)) throw invalid("the step names no chain");
    const lock = this.#locks.get(chain.id) ?? new Semaphore(1, MAX_QUEUED);
    this.#locks.set(chain.id, lock);
    const receiver = await lock.run(() => this.#prepare(repository, request), context.signal);
    if (!receiver) return LogReceived.fromPartial({});
    const { piece } = receiver.folder.state;
    if (action === "receive") {
      const [wasStreaming, wasSuperseded] = [receiver.streaming, receiver.rewind.supersededBy];
      await waitFor(
        context,
        wasStreaming ? WATCH_MS.streaming : WATCH_MS.otherwise,
        () => receiver.streaming !== wasStreaming || receiver.rewind.supersededBy !== wasSuperseded,
      );
    } else if (action === "store") {
      await waitFor(context, CATCH_UP_MS, () => !receiver.streaming || piece.until >= until);
      await receiver.store(context.signal);
    }
    return receiver.report();
  }

  /** Returns a directory with all of a chain's local WAL, for another node to read. */
  stage(chainId: string): string | undefined {
    const receiver = this.#receivers.get(chainId);
    const folder = receiver?.rewind.supersededBy ? undefined : receiver?.folder;
    folder?.stage();
    return folder?.outgoing;
  }

  /** Stops all receivers; their WAL stays on disk. */
  async stop(): Promise<void> {
    await Promise.all([...this.#receivers.values()].map((receiver) => receiver.stop()));
  }

  /** Creates, updates or closes the chain's receiver as requested. Undefined if there is none afterwards. */
  async #prepare(repository: Repository, request: ReceiveLog): Promise<Receiver | undefined> {
    const { action, chain, series, clusterId, writer, stored } = request;
    const path = join(this.#environment.dir, "logs", chain.id);
    let receiver = this.#receivers.get(chain.id);
    let folder = receiver?.folder ?? WalDirectory.open(path);
    // another node has continued the chain meanwhile, and the database may no longer have the WAL in between
    const isOutdated =
      action === "receive" && folder && Math.max(folder.state.piece.to, folder.state.stored.to) < stored;
    if (isOutdated || action === "close") {
      await receiver?.stop();
      this.#receivers.delete(chain.id);
      receiver = undefined;
    }
    const isNew = action === "receive" && (!folder || isOutdated);
    if (isNew && chain.layout)
      folder = WalDirectory.create(
        path,
        { chain: { ...chain, layout: chain.layout }, series, clusterId, writer },
        stored,
        this.#environment.clock.now().toString(36),
      );
    if (!folder) return undefined;
    receiver ??= new Receiver(
      this.#environment,
      folder,
      repository,
      new RewindCheck(folder, isNew && chain.layout ? this.#environment.clock.now() : 0),
    );
    receiver.repository = repository;
    if (action === "close") {
      if (!request.discards) await receiver.store();
      await removeTree(path);
      return undefined;
    }
    this.#receivers.set(chain.id, receiver);
    if (action !== "receive") return receiver;
    Object.assign(folder.state.owner, { writer, generation: request.generation });
    receiver.run(request.access);
    return receiver;
  }
}

async function waitFor({ clock, signal }: StepContext, ms: number, isDone: () => boolean): Promise<void> {
  for (const end = elapsed(clock) + ms; !isDone() && elapsed(clock) < end && !signal.aborted; )
    await sleep(clock, ms > CATCH_UP_MS ? 5 * POLL_MS : POLL_MS, signal);
}

/** Receives and uploads the WAL of one chain. */
class Receiver {
  readonly folder: WalDirectory;
  readonly rewind: RewindCheck;
  repository: Repository;
  streaming = false;
  readonly #context: StepContext;
  readonly #abort = new AbortController();
  readonly #uploads = new Semaphore(1, MAX_QUEUED);
  #sessions: { ticket: string; abort: AbortController; ended: Promise<void> } | undefined;
  #access: DatabaseAccess | undefined;
  #storing: Promise<void> | undefined;
  /** Whether a session has ended since the last upload. It may have received WAL beyond its last mark. */
  #hasTail = true;
  #unstoredSince: number | undefined;
  #isFull = false;
  #error = "";
  #storeError = "";

  constructor(
    environment: VolumeEnvironment,
    folder: WalDirectory,
    repository: Repository,
    rewind: RewindCheck,
  ) {
    this.folder = folder;
    this.rewind = rewind;
    this.repository = repository;
    const tempDir = join(folder.path, "temp");
    mkdirSync(tempDir, { recursive: true, mode: 0o700 });
    this.#context = { ...environment, operationId: "", tempDir, signal: this.#abort.signal, progress() {} };
  }

  /** Starts the upload loop and, if `access` has a new ticket, restarts streaming. */
  run(access: DatabaseAccess | undefined): void {
    this.#storing ??= this.#uploadLoop();
    const before = this.#sessions;
    this.#access = access ?? this.#access;
    if (!access || access.ticket === before?.ticket) return;
    before?.abort.abort(new CreelError("stopped", { what: "the receiver" }));
    this.streaming = false;
    this.#error = "";
    const abort = new AbortController();
    const signal = AbortSignal.any([abort.signal, this.#abort.signal]);
    const ended = Promise.resolve(before?.ended).then(() => this.#receiveLoop({ ...this.#context, signal }));
    this.#sessions = { ticket: access.ticket, abort, ended };
  }

  async stop(): Promise<void> {
    this.#abort.abort(new CreelError("stopped", { what: "the receiver" }));
    await Promise.all([this.#sessions?.ended, this.#storing]);
    // also wait for uploads that a step has requested
    await this.#uploads.run(async () => {});
  }

  /** Uploads all WAL received so far. */
  store(signal?: AbortSignal): Promise<void> {
    const context = {
      ...this.#context,
      signal: AbortSignal.any([this.#abort.signal, ...(signal ? [signal] : [])]),
    };
    return this.#uploads.run(async () => {
      const began = elapsed(context.clock);
      const hadTail = this.#hasTail;
      this.#hasTail = false;
      try {
        if (!(await this.rewind.passes(context, this.repository))) return;
        this.folder.state.uploadLimit = this.folder.state.piece.to;
        this.folder.save();
        const piece = this.folder.stage();
        if (piece.to > piece.from || piece.until > 0) {
          const { outgoing: path, state } = this.folder;
          const lockMarker = join(this.folder.path, "may-have-locks");
          await uploadWalRange(
            context,
            this.repository,
            { ...state.owner, folderId: state.id, path, lockMarker },
            piece,
          );
          this.folder.recordUpload(piece, this.#isLowOnSpace());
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
    const now = elapsed(this.#context.clock);
    const { supersededBy } = this.rewind;
    return {
      supersededBy,
      piece: supersededBy ? undefined : { ...piece },
      stored: stored.to,
      storedUntil: piece.to > stored.to ? stored.until : piece.until,
      streaming: this.streaming,
      error: this.#error,
      lag: this.folder.lag,
      unstoredFor: now - (this.#unstoredSince ?? now),
      storeError: supersededBy ? "the repository has newer WAL than this disk" : this.#storeError,
      full: this.#isFull,
    };
  }

  /** Whether the spool is filling up, and an upload would free complete segments. */
  #isLowOnSpace(): boolean {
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

  async #receiveLoop(context: StepContext): Promise<void> {
    const { clock, signal } = context;
    for (let failures = 1; !signal.aborted && this.#access; failures++) {
      const onStream = () => {
        this.streaming = !signal.aborted;
        this.#isFull = false;
        failures = 1;
        if (this.#hasUnstored()) this.#unstoredSince ??= elapsed(clock);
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

  async #uploadLoop(): Promise<void> {
    const { clock, signal, logger } = this.#context;
    for (let next = 0; ; ) {
      await sleep(clock, UPLOAD_MS.retry, signal);
      if (signal.aborted) return;
      try {
        const isLowOnSpace = this.#isLowOnSpace();
        if (elapsed(clock) < next && !isLowOnSpace) continue;
        next = elapsed(clock) + UPLOAD_MS.every - UPLOAD_MS.retry / 2;
        if (this.#hasUnstored() || isLowOnSpace) await this.store();
        else this.folder.save();
      } catch (error) {
        if (!signal.aborted) logger.warn({ error: messageOf(error) }, "could not store a database's log");
        next = 0;
      }
    }
  }
}
