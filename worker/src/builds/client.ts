// The manager's side of a build on another node.
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:net";
import {
  type CallOptions,
  CreelError,
  createPromiseClient,
  type EngineServices,
  fromGrpc,
  messageOf,
  type PromiseClient,
} from "@creel/shared";
import { byteStream } from "@creel/shared/byte-stream";
import {
  NodeBuildsClient,
  type NodeBuildsServer,
  NodeBuildsService,
} from "@creel/shared/gen/cluster/v1/builds.ts";
import {
  type BuildsServer,
  BuildsService,
  type CreateImageRequest,
} from "@creel/shared/gen/engine/v1/build.ts";
import type { Image, ImageRef } from "@creel/shared/gen/engine/v1/engine.ts";
import { connect, hasFailed, type IdentitySource } from "@creel/shared/tls";
import type { EngineClient } from "../engine/client.ts";
import { join } from "../engine/streams.ts";
import type { ImageFetcher } from "../images/fetcher.ts";
import { existingImage, platformOf, requestByDigest } from "./images.ts";

const CALL_TIMEOUT_MS = 30 * 60_000;
/** As long as the engine keeps a one-time socket. */
const SOCKET_TIMEOUT_MS = 10_000;
const CHANNEL_OPTIONS = {
  "grpc.client_idle_timeout_ms": 30_000,
  // a node that builds is busy, and pings queue behind the build context
  "grpc.keepalive_timeout_ms": 20_000,
} as const;
/** Errors caused by the node rather than the Dockerfile. A call that a stopping node resets fails with `internal`. */
const NODE_FAILURES: CreelError["code"][] = [
  "remote_unreachable",
  "clocks_differ",
  "peer_outdated",
  "timeout",
  "engine_unavailable",
  "engine_unresponsive",
  "internal",
];

/** Dependencies on the manager's own node. */
export interface BuildClientOptions {
  engine: EngineClient;
  fetcher: ImageFetcher;
  identity: IdentitySource;
  /** Accessible only to root. */
  socketDir: string;
}

type Target = { id: string; hostname: string; addr: string };

/** A connection to a build node. */
export class BuildNodeClient {
  /** The local engine, except that build steps and their pulls run on the build node. Built images are created locally. */
  readonly engine: EngineServices;
  readonly #local: BuildClientOptions;
  readonly #target: Target;
  readonly #channel: NodeBuildsClient;
  readonly #calls: PromiseClient<NodeBuildsServer>;

  constructor(local: BuildClientOptions, target: Target) {
    this.#local = local;
    this.#target = target;
    this.#channel = connect(
      NodeBuildsClient,
      target.addr,
      local.identity,
      { nodeId: target.id },
      CHANNEL_OPTIONS,
    );
    this.#calls = this.#clientOf<NodeBuildsServer>(NodeBuildsService);
    const builds = this.#clientOf<BuildsServer>(BuildsService);
    const forward = (path: string): Promise<string> => this.#forwardSocket(path);
    this.engine = {
      ...local.engine,
      images: { ...local.engine.images, pull: this.#calls.pull },
      builds: {
        ...builds,
        createImage: (request, options) => this.#createImage(request, options?.signal),
        async openSession(...call) {
          return { socket: await forward((await builds.openSession(...call)).socket), taken: false };
        },
        async *receiveArchive(...call) {
          for await (const reply of builds.receiveArchive(...call)) {
            if (reply.kind?.$case === "socket") reply.kind.value = await forward(reply.kind.value);
            yield reply;
          }
        },
      },
    };
  }

  /** Copies a local image to the build node, unless it is there. */
  async sendImage({ id, configJson }: Image, options?: CallOptions): Promise<void> {
    const { digest } = await this.#local.engine.images.getManifest({ ref: id }, options);
    await this.#calls
      .fetchBase({ digest, platform: platformOf(configJson) }, options)
      .catch((error) => this.#fail(error));
  }

  isUsableFor(addr: string): boolean {
    return addr === this.#target.addr && !hasFailed(this.#channel);
  }

  close(): void {
    this.#channel.close();
  }

  async #createImage(request: CreateImageRequest, cancelled?: AbortSignal): Promise<ImageRef> {
    const { engine } = this.#local;
    const signal = cancelled ?? AbortSignal.timeout(CALL_TIMEOUT_MS);
    // this local build has no steps, and protects the layers until the image has them
    for await (const { id: build } of engine.builds.begin({}, { signal })) {
      const layers =
        (await existingImage(engine, request)) ??
        (await this.#fetchLayers(request, build, signal).catch((error) => this.#fail(error)));
      return await engine.builds.createImage({ ...request, build, layers }, { signal });
    }
    throw new CreelError("stopped", { what: "the build" });
  }

  /** Copies the missing layers of a result into the local build cache, and returns the id of their entry. */
  async #fetchLayers(request: CreateImageRequest, build: string, signal: AbortSignal): Promise<string> {
    const { engine, fetcher } = this.#local;
    for await (const { digest } of this.#calls.offer(request, { signal })) {
      // a random key: with a step's key, the other node could poison that step's cached result
      const key = randomBytes(32).toString("hex");
      await fetcher.ensure({ ...requestByDigest(digest, platformOf(request.config)), cacheKey: key }, signal);
      return (await engine.builds.findStep({ build, key }, { signal })).image;
    }
    throw new CreelError("stopped", { what: "the build" });
  }

  /** Returns the path of a local one-time socket that leads to the build node's. */
  async #forwardSocket(remotePath: string): Promise<string> {
    const path = `${this.#local.socketDir}/${randomBytes(6).toString("hex")}.sock`;
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      server.close();
      if (hasFailed(this.#channel)) return void socket.destroy();
      const call = this.#channel.attach();
      call.write({ data: Buffer.from(remotePath) });
      join(byteStream(call), socket);
    });
    await once(server.listen({ path, signal: AbortSignal.timeout(SOCKET_TIMEOUT_MS) }), "listening");
    return path;
  }

  #clientOf<S>(service: Record<string, unknown>): PromiseClient<S> {
    const { addr } = this.#target;
    return createPromiseClient<S>(this.#channel, service, addr, CALL_TIMEOUT_MS, (thrown) => {
      const error = fromGrpc(thrown, addr);
      return NODE_FAILURES.includes(error.code) ? this.#unavailable(error) : error;
    });
  }

  #fail(cause: unknown): never {
    throw this.#unavailable(cause);
  }

  #unavailable(cause: unknown): CreelError {
    if (cause instanceof CreelError && cause.code === "build_node_unavailable") return cause;
    return new CreelError(
      "build_node_unavailable",
      { node: this.#target.hostname, message: messageOf(cause) },
      { cause },
    );
  }
}
