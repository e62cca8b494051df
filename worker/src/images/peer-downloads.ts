import {
  backoff,
  type Clock,
  CreelError,
  elapsed,
  type Logger,
  type Millis,
  messageOf,
  type Random,
  sleep,
} from "@creel/shared";
import type { ContentStat } from "@creel/shared/gen/cluster/v1/images.ts";
import type { ImageManifest } from "@creel/shared/gen/engine/v1/engine.ts";
import type { ImagePeer, PeerDirectory } from "./peers.ts";
import { type SourceCandidate, selectSource } from "./select-source.ts";
import { FAIRNESS_WINDOW_MS, type TransferTracker } from "./transfer-tracker.ts";

const STAT_TIMEOUT_MS = 5_000;
const STALL_TIMEOUT_MS = 15_000;
/** Number of peers queried first. Each costs a TLS connection, so others are queried only if these lack the content. */
const FIRST_GROUP_SIZE = 5;
/** Places in the first group reserved for peers known to have the image. The rest may be fetching it too, and can relay it. */
const MAX_PREFERRED_HOLDERS = 2;
const GROUP_SIZE = 24;
/** How long a request waits while all nodes with the blob are busy. The engine waits a minute per attempt, and makes five. */
const BUSY_TIMEOUT_MS = 40_000;
const MIN_WAIT_MS = 50;
const MAX_WAIT_MS = 1_000;
/** Slow responses indicate overload, so the next query waits this multiple of the last one's duration. */
const SLOW_WAIT_FACTOR = 5;
const MAX_SLOW_WAIT_MS = 3_000;
/** Consecutive attempts without any data. */
const MAX_FAILED_ATTEMPTS = 10;
/** Assumed for a peer whose response timed out: it may be busy receiving the blob, and can then relay it. */
const TIMED_OUT_STAT: ContentStat = { size: -1, sending: 0, sent: 0, receiving: true };

type Source = SourceCandidate<ImagePeer>;

/** A blob download in progress. */
export interface BlobDownload {
  /** Size of the whole blob. */
  size: number;
  /** The bytes from the requested offset on; fails when no node can send the rest. */
  bytes: AsyncIterable<Uint8Array>;
}

export interface PeerDownloadsOptions {
  /** The image, as in the service's spec. */
  image: string;
  nodes: PeerDirectory;
  transfers: TransferTracker;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** Downloads of one image pull from the cluster's other nodes. */
export class PeerDownloads {
  readonly #options: PeerDownloadsOptions;
  readonly #contacted = new Set<string>();
  /** Node and digest of transfers that were interrupted or corrupt. */
  readonly #suspect = new Set<string>();
  /** The node that completed a blob, by digest. */
  readonly #sources = new Map<string, string>();
  /** Nodes whose last call timed out; after a second timeout they count as unavailable. */
  readonly #timedOut = new Set<string>();
  /** When each blob was first requested. */
  readonly #wantedSince = new Map<string, Millis>();
  /** By digest, the callback that stops advertising this node as receiving the blob. */
  readonly #receiving = new Map<string, () => void>();
  #isClosed = false;
  #nodes: Promise<ImagePeer[]> | undefined;

  constructor(options: PeerDownloadsOptions) {
    this.#options = options;
  }

  /** Host names of the nodes that were contacted, by this node or by a manager on its behalf. */
  get contactedNodes(): string[] {
    return [...this.#contacted].sort();
  }

  /** The manifest from the first node that has it; undefined if none has it. */
  async manifest(name: string, digest: string): Promise<ImageManifest | undefined> {
    for (const group of groups(await this.#availablePeers())) {
      const responses = group.map((node) =>
        this.#call(node, (calls) => calls.manifest({ name, digest }, { timeoutMs: STALL_TIMEOUT_MS })),
      );
      const found = (await Promise.all(responses)).find((manifest) => manifest?.digest === digest);
      if (found) return found;
    }
    return undefined;
  }

  /** The blob from `offset` on, from one or more nodes that have it. */
  async blob(digest: string, offset: number, signal: AbortSignal): Promise<BlobDownload | "busy" | "absent"> {
    // a complete blob that is requested again from the start failed its verification
    const previous = this.#sources.get(digest);
    if (previous !== undefined && offset === 0) this.#suspect.add(`${previous} ${digest}`);
    const source = await this.#waitForSource(digest, signal);
    if (typeof source === "string") return source;
    return { size: source.stat.size, bytes: this.#read(digest, offset, source, signal) };
  }

  /** Call when the pull has finished. Blobs count as being received until then, as the engine may still be storing them. */
  close(): void {
    this.#isClosed = true;
    for (const digest of this.#receiving.keys()) this.#endReceiving(digest);
  }

  #endReceiving(digest: string): void {
    this.#receiving.get(digest)?.();
    this.#receiving.delete(digest);
  }

  async #availablePeers(): Promise<ImagePeer[]> {
    const { nodes, image, random } = this.#options;
    this.#nodes ??= nodes.list(image).then((all) => {
      for (const { hostname, hasImage } of all) if (hasImage === false) this.#contacted.add(hostname);
      return prioritize(all, random);
    });
    return (await this.#nodes).filter((node) => node.isAvailable());
  }

  /** Waits for a node that has the blob and is not busy sending it. */
  async #waitForSource(digest: string, signal: AbortSignal): Promise<Source | "busy" | "absent"> {
    const { clock, random } = this.#options;
    // avoid deadlock: no peer may wait for a node that is itself waiting
    this.#endReceiving(digest);
    const since = elapsed(clock);
    const fairUntil = this.#wantedSince.getOrInsert(digest, since) + FAIRNESS_WINDOW_MS;
    for (let tries = 1; ; tries++) {
      const queriedAt = elapsed(clock);
      const candidates = await this.#candidates(digest);
      const selected = selectSource(candidates, elapsed(clock) < fairUntil, random);
      if (typeof selected !== "string") return selected;
      if (selected === "absent" && !candidates.some(({ stat }) => stat === TIMED_OUT_STAT)) return "absent";
      if (elapsed(clock) - since >= BUSY_TIMEOUT_MS || signal.aborted) return "busy";
      const slowWaitMs = Math.min(SLOW_WAIT_FACTOR * (elapsed(clock) - queriedAt), MAX_SLOW_WAIT_MS);
      const waitMs = Math.max(backoff(MIN_WAIT_MS, MAX_WAIT_MS, tries, 1.5), slowWaitMs);
      await sleep(clock, waitMs * (0.5 + random.next()), signal);
    }
  }

  async #candidates(digest: string): Promise<Source[]> {
    const candidates: Source[] = [];
    for (const group of groups(await this.#availablePeers())) {
      const stats = group.map(async (node) => {
        const response = await this.#call(node, (calls) =>
          calls.stat({ digests: [digest] }, { timeoutMs: STAT_TIMEOUT_MS }),
        );
        const isLate = this.#timedOut.has(node.id) && node.isAvailable();
        const stat = response?.blobs[0] ?? (isLate ? TIMED_OUT_STAT : undefined);
        return stat && { node, stat, suspect: this.#suspect.has(`${node.id} ${digest}`) };
      });
      for (const candidate of await Promise.all(stats)) if (candidate) candidates.push(candidate);
      if (candidates.some(({ stat }) => stat.size >= 0)) break;
    }
    return candidates;
  }

  /** Calls a node; undefined if it does not have the content or does not respond. */
  async #call<T>(node: ImagePeer, work: (calls: ImagePeer["calls"]) => Promise<T>): Promise<T | undefined> {
    this.#contacted.add(node.hostname);
    try {
      const response = await work(node.calls);
      this.#timedOut.delete(node.id);
      return response;
    } catch (error) {
      const code = error instanceof CreelError ? error.code : "internal";
      if (code === "timeout" && !this.#timedOut.has(node.id)) this.#timedOut.add(node.id);
      else if (code !== "no_such_image" && code !== "no_such_blob") node.markFailed();
      this.#options.logger.debug(
        { node: node.hostname, error: messageOf(error) },
        "could not get image content from a node",
      );
      return undefined;
    }
  }

  /** The blob's bytes. If a transfer fails or stalls, it is continued from another node. */
  async *#read(digest: string, offset: number, first: Source, signal: AbortSignal) {
    const { transfers, clock, logger } = this.#options;
    const { size } = first.stat;
    let source = first;
    let position = offset;
    let failedAttempts = 0;
    try {
      while (position < size) {
        const start = position;
        const { node } = source;
        try {
          for await (const data of this.#stream(source, digest, position, signal)) {
            if (!this.#isClosed)
              this.#receiving.getOrInsertComputed(digest, () => transfers.startReceiving(digest));
            position += data.length;
            if (position > size)
              throw new CreelError("internal", {
                message: `${node.hostname} sent more bytes than the blob has`,
              });
            yield data;
          }
        } catch (error) {
          logger.debug(
            { node: node.hostname, digest, position, error: messageOf(error) },
            "a transfer of image content failed",
          );
          if (!(error instanceof CreelError && error.code === "content_busy"))
            this.#suspect.add(`${node.id} ${digest}`);
        }
        if (signal.aborted) return;
        if (position >= size) break;
        failedAttempts = position > start ? 0 : failedAttempts + 1;
        await sleep(clock, failedAttempts * MIN_WAIT_MS, signal);
        const next =
          failedAttempts < MAX_FAILED_ATTEMPTS ? await this.#waitForSource(digest, signal) : "absent";
        if (typeof next === "string") throw new CreelError("no_such_blob", { digest });
        source = next;
      }
      this.#sources.set(digest, source.node.id);
    } finally {
      if (position !== size) this.#endReceiving(digest);
    }
  }

  /** A transfer from one node; fails when no data arrives for too long. */
  async *#stream({ node, stat }: Source, digest: string, offset: number, signal: AbortSignal) {
    const { clock } = this.#options;
    const abort = new AbortController();
    const cancel = () => abort.abort();
    signal.addEventListener("abort", cancel);
    let stalled = false;
    const request = { digest, offset, sent: stat.sent };
    const chunks = node.calls.read(request, { signal: abort.signal })[Symbol.asyncIterator]();
    try {
      for (;;) {
        const timer = clock.after(STALL_TIMEOUT_MS, () => {
          stalled = true;
          cancel();
        });
        const { done, value } = await chunks.next().finally(() => timer.cancel());
        if (stalled)
          throw new CreelError("timeout", {
            what: `${node.hostname} (sending image content)`,
            ms: STALL_TIMEOUT_MS,
          });
        if (done) return;
        yield value.data;
      }
    } finally {
      signal.removeEventListener("abort", cancel);
      cancel();
      await chunks.return?.();
    }
  }
}

/** Orders the peers: a few known holders, then likely holders, then the rest, each in random order. */
function prioritize(nodes: ImagePeer[], random: Random): ImagePeer[] {
  const shuffled = nodes
    .map((node) => ({ node, key: random.next() - Number(node.likely) }))
    .sort((a, b) => a.key - b.key)
    .map(({ node }) => node);
  const holders = shuffled.filter(({ hasImage }) => hasImage).slice(0, MAX_PREFERRED_HOLDERS);
  return [...holders, ...shuffled.filter((node) => !holders.includes(node))];
}

/** Groups of nodes that are queried at the same time. */
function groups(nodes: ImagePeer[]): ImagePeer[][] {
  const parts = [nodes.slice(0, FIRST_GROUP_SIZE)];
  const further = nodes.slice(FIRST_GROUP_SIZE).filter(({ hasImage }) => hasImage !== false);
  for (let i = 0; i < further.length; i += GROUP_SIZE) parts.push(further.slice(i, i + GROUP_SIZE));
  return parts;
}
