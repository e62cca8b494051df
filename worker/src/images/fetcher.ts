import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { type Clock, CreelError, type Logger, messageOf, type Random, unless } from "@creel/shared";
import type { Progress, RegistryAuth, RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import { digestOf, hasRegistry, isImageId, repositoryOf } from "@creel/shared/image-reference";
import { removeTreeSync } from "@creel/shared/remove-tree";
import type { EngineClient } from "../engine/client.ts";
import { PeerDownloads } from "./peer-downloads.ts";
import { openPeerSocket } from "./peer-socket.ts";
import type { PeerDirectory } from "./peers.ts";
import type { TransferTracker } from "./transfer-tracker.ts";

const PINNED = /^(.+)@(sha256:[0-9a-f]{64})$/;
/** Timeout for resolving a tag at the registry when this node already has an image with that tag. */
const RESOLVE_TIMEOUT_MS = 5_000;

/** A request for an image on this node. */
export interface ImageRequest {
  /** name:tag@digest, or name:tag if the digest is unknown. */
  ref: string;
  auth: RegistryAuth | undefined;
  /** Download from other nodes only, not from a registry. */
  onlyNodes: boolean;
  /** Default: the node's. */
  platform?: string;
  /** Stores the image under this key in the build cache, instead of among the node's images. */
  cacheKey?: string;
}

/** Bytes of all layers whose download has started. */
export interface PullProgress {
  current: number;
  total: number;
}

export interface ImageFetcherOptions {
  client: Pick<EngineClient, "images">;
  nodes: PeerDirectory;
  transfers: TransferTracker;
  /** Directory for the sockets from which the engine reads other nodes' content; below the exec root. */
  socketDir: string;
  registry(): RegistryOptions | undefined;
  clock: Clock;
  random: Random;
  logger: Logger;
}

/** A pull shared by all requests for the same image; it is cancelled when no request waits for it any more. */
interface Pull {
  done: Promise<void>;
  layers: Map<string, PullProgress>;
  waiting: number;
  cancel(): void;
}

/** Pulls images: from the cluster's other nodes if the digest is known, otherwise from their registry. */
export class ImageFetcher {
  readonly #options: ImageFetcherOptions;
  readonly #pulls = new Map<string, Pull>();
  readonly #checks = new Map<string, Promise<boolean>>();
  #socketCount = 0;

  constructor(options: ImageFetcherOptions) {
    this.#options = options;
    removeTreeSync(options.socketDir);
    mkdirSync(options.socketDir, { recursive: true, mode: 0o700 });
  }

  /**
   * Pulls the image if it is missing or its tag is outdated. Resolves with true if no pull was needed. The error of a failed
   * pull includes the registry's response and the nodes that were contacted.
   */
  async ensure(
    request: ImageRequest,
    signal: AbortSignal,
    onProgress?: (progress: PullProgress) => void,
  ): Promise<boolean> {
    if (!request.cacheKey && (await this.#isCurrent(request))) return true;
    const pull = this.#joinOrStartPull(request);
    const timer = onProgress && setInterval(() => onProgress(sumOf(pull.layers.values())), 500);
    try {
      await Promise.race([pull.done, aborted(signal)]);
      onProgress?.(sumOf(pull.layers.values()));
      return false;
    } finally {
      clearInterval(timer);
      if (--pull.waiting === 0) pull.cancel();
    }
  }

  /** Whether this node has the image, and its tag is up to date. Replicas that start together share one check. */
  #isCurrent(request: ImageRequest): Promise<boolean> {
    const key = JSON.stringify(request);
    const check = async (): Promise<boolean> => {
      const { images } = this.#options.client;
      const image = await images.inspect({ ref: request.ref }).catch(unless("no_such_image"));
      return image !== undefined && !(await this.#isOutdated(request, image.repoDigests));
    };
    return this.#checks.getOrInsertComputed(key, () => check().finally(() => this.#checks.delete(key)));
  }

  /**
   * Whether the tag points to a different image at the registry. Local builds without a registry in their name are not checked,
   * and an unreachable registry does not keep a task from starting.
   */
  async #isOutdated({ ref, auth }: ImageRequest, repoDigests: string[]): Promise<boolean> {
    if (digestOf(ref) !== undefined || isImageId(ref)) return false;
    const { client, registry, logger } = this.#options;
    const pulledAs = repoDigests.filter((name) => repositoryOf(name) === repositoryOf(ref));
    if (pulledAs.length === 0 && !hasRegistry(ref)) return false;
    try {
      const request = { ref, auth, registry: registry(), withConfig: false, architectures: [] };
      const { digest } = await client.images.resolve(request, { timeoutMs: RESOLVE_TIMEOUT_MS });
      return !pulledAs.some((name) => digestOf(name) === digest);
    } catch (error) {
      logger.warn(
        { image: ref, error: messageOf(error) },
        "could not ask the registry; using this node's image",
      );
      return false;
    }
  }

  #joinOrStartPull(request: ImageRequest): Pull {
    const key = JSON.stringify(request);
    const known = this.#pulls.get(key);
    if (known) {
      known.waiting++;
      return known;
    }
    const abort = new AbortController();
    const layers = new Map<string, PullProgress>();
    const forget = (): void => {
      if (this.#pulls.get(key) === pull) this.#pulls.delete(key);
    };
    // a cancelled pull takes a moment to end, and would fail a request that joined it
    abort.signal.addEventListener("abort", forget);
    const done = this.#pull(request, layers, abort.signal).finally(forget);
    // its error is thrown where it is awaited
    done.catch(() => {});
    const pull: Pull = { done, layers, waiting: 1, cancel: () => abort.abort() };
    this.#pulls.set(key, pull);
    return pull;
  }

  async #pull(
    { ref, auth, onlyNodes, platform = "", cacheKey = "" }: ImageRequest,
    layers: Pull["layers"],
    signal: AbortSignal,
  ): Promise<void> {
    const { client, socketDir, registry, logger } = this.#options;
    const downloads = new PeerDownloads({ ...this.#options, image: ref });
    const socket = await openPeerSocket(join(socketDir, `${++this.#socketCount}.sock`), downloads, logger);
    const request = {
      ref,
      auth,
      onlyPeers: onlyNodes,
      peerSocket: socket.path,
      registry: registry(),
      platform,
      allTags: false,
      cacheKey,
    };
    try {
      for await (const progress of client.images.pull(request, { signal })) recordProgress(layers, progress);
      if (signal.aborted) throw new CreelError("stopped", { what: `the pull of ${ref}` });
      logger.info({ image: ref, nodes: downloads.contactedNodes }, "image pulled");
    } catch (error) {
      throw withContactedNodes(error, ref, downloads.contactedNodes);
    } finally {
      downloads.close();
      await socket.close();
    }
  }
}

/** Docker's error for a missing image, with the registry's response and the nodes that were contacted. */
function withContactedNodes(error: unknown, ref: string, contacted: string[]): unknown {
  if (!(error instanceof CreelError) || error.code === "stopped" || isEngineError(error)) return error;
  const nodes = PINNED.test(ref)
    ? `nodes asked for it: ${contacted.join(", ") || "none"}`
    : "its digest is unknown, so other nodes were not asked";
  return CreelError.withText("no_such_image", `No such image: ${ref}: ${error.message} (${nodes})`, error);
}

/** Whether the engine itself did not respond, which says nothing about the image. */
function isEngineError({ code }: CreelError): boolean {
  return code === "engine_unavailable" || code === "engine_unresponsive";
}

function recordProgress(layers: Pull["layers"], { kind }: Progress): void {
  if (kind?.$case !== "line" || kind.value.status !== "Downloading") return;
  const { id, current, total } = kind.value;
  layers.set(id, { current, total });
}

function sumOf(layers: Iterable<PullProgress>): PullProgress {
  const sum = { current: 0, total: 0 };
  for (const { current, total } of layers) {
    sum.current += current;
    sum.total += total;
  }
  return sum;
}

function aborted(signal: AbortSignal): Promise<never> {
  return new Promise((_, reject) => {
    const stop = () => reject(new CreelError("stopped", { what: "the wait for an image" }));
    if (signal.aborted) stop();
    else signal.addEventListener("abort", stop, { once: true });
  });
}
