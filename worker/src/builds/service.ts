// The build node's side of a build that a manager directs.
import { once } from "node:events";
import { connect } from "node:net";
import { dropOldest, invalid, type Logger, messageOf, toGrpc, unary } from "@creel/shared";
import { byteStream } from "@creel/shared/byte-stream";
import { type NodeBuildsServer, NodeBuildsService } from "@creel/shared/gen/cluster/v1/builds.ts";
import type { Chunk } from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import {
  type BuildsServer,
  BuildsService,
  type CreateImageRequest,
} from "@creel/shared/gen/engine/v1/build.ts";
import type { ImageManifest, RegistryOptions } from "@creel/shared/gen/engine/v1/engine.ts";
import { firstOf } from "@creel/shared/streams";
import type { NodeServer, Rules } from "@creel/shared/tls";
import type { handleServerStreamingCall, handleUnaryCall, ServiceDefinition } from "@grpc/grpc-js";
import type { EngineClient } from "../engine/client.ts";
import { join } from "../engine/streams.ts";
import type { ImageFetcher } from "../images/fetcher.ts";
import { existingImage, requestByDigest } from "./images.ts";

const MAX_PENDING_SOCKETS = 1_000;

/** The node's own settings, which apply instead of the manager's. */
export interface BuildServiceOptions {
  engine: EngineClient;
  fetcher: ImageFetcher;
  registry(): RegistryOptions;
  allowInsecureBuilds: boolean;
  logger: Logger;
}

type Cancellable = { signal: AbortSignal };

/** Lets managers run build steps on this node. */
export function serveBuilds(server: NodeServer, options: BuildServiceOptions): void {
  const sockets = new Set<string>();
  const allowSocket = (path: string): void => void dropOldest(sockets.add(path), MAX_PENDING_SOCKETS);
  server.add(BuildsService, engineBuilds(options, allowSocket), forManagers(BuildsService));
  server.add(NodeBuildsService, nodeBuilds(options, sockets), forManagers(NodeBuildsService));
}

function engineBuilds(
  { engine: { builds }, registry, allowInsecureBuilds }: BuildServiceOptions,
  allowSocket: (path: string) => void,
): Pick<BuildsServer, string> {
  return {
    begin: cancellableStream(builds.begin),
    waitUntilDeleted: cancellableUnary(builds.waitUntilDeleted),
    credentials: cancellableUnary(builds.credentials),
    receiveFiles: cancellableStream(builds.receiveFiles),
    readFile: cancellableUnary(builds.readFile),
    listFiles: cancellableUnary(builds.listFiles),
    checksum: cancellableUnary(builds.checksum),
    findStep: cancellableUnary(builds.findStep),
    writeFiles: cancellableStream(builds.writeFiles),
    rebase: cancellableUnary(builds.rebase),
    importStep: cancellableUnary(builds.importStep),
    fetchUrl: cancellableStream((request, call) =>
      builds.fetchUrl({ ...request, registry: registry() }, call),
    ),
    fetchGit: cancellableStream((request, call) =>
      builds.fetchGit({ ...request, registry: registry() }, call),
    ),
    run: cancellableStream((request, call) => {
      if (request.spec?.security?.privileged && !allowInsecureBuilds)
        throw invalid(
          "security.insecure is not allowed: the build node needs creeld --allow-insecure-builds",
        );
      return builds.run(request, call);
    }),
    openSession: cancellableUnary(async (request, call) => {
      // the client's file descriptor is on another machine
      const reply = await builds.openSession({ ...request, client: undefined }, call);
      allowSocket(reply.socket);
      return reply;
    }),
    receiveArchive: cancellableStream(async function* (request, call) {
      for await (const reply of builds.receiveArchive(request, call)) {
        if (reply.kind?.$case === "socket") allowSocket(reply.kind.value);
        yield reply;
      }
    }),
  } satisfies Partial<BuildsServer>;
}

function nodeBuilds(options: BuildServiceOptions, sockets: Set<string>): NodeBuildsServer {
  const { engine, fetcher, registry } = options;
  const offers = new Map<string, number>();
  return {
    pull: cancellableStream((request, call) =>
      engine.images.pull({ ...request, peerSocket: "", registry: registry() }, call),
    ),
    fetchBase: cancellableUnary(async ({ digest, platform }, { signal }) => {
      await fetcher.ensure(requestByDigest(digest, platform), signal);
      return {};
    }),
    offer: cancellableStream((request, { signal }) => offer(options, offers, request, signal)),
    attach(call) {
      call.once("data", ({ data }: Chunk) => {
        const path = data.toString();
        if (sockets.delete(path)) join(byteStream(call), connect({ path, allowHalfOpen: true }));
        else call.emit("error", toGrpc(invalid("no build is waiting on this socket")));
      });
    },
  };
}

/**
 * Creates the built image, yields its manifest, and keeps the image available until the call is cancelled. `offers` holds the
 * reference counts of images that exist only for such calls. Their layers stay in the build cache after removal.
 */
async function* offer(
  { engine, logger }: BuildServiceOptions,
  offers: Map<string, number>,
  request: CreateImageRequest,
  signal: AbortSignal,
): AsyncGenerator<ImageManifest> {
  const existing = await existingImage(engine, request);
  const { ref } = await engine.builds.createImage({ ...request, names: [] });
  const isTemporary = !existing || offers.has(ref);
  if (isTemporary) offers.set(ref, (offers.get(ref) ?? 0) + 1);
  try {
    yield await engine.images.getManifest({ ref });
    if (!signal.aborted) await once(signal, "abort");
  } finally {
    const left = (offers.get(ref) ?? 0) - 1;
    if (isTemporary && left > 0) offers.set(ref, left);
    else if (isTemporary) {
      offers.delete(ref);
      await removeUnnamed(engine, ref).catch((error: unknown) =>
        logger.debug({ image: ref, error: messageOf(error) }, "a built image stays until the next prune"),
      );
    }
  }
}

async function removeUnnamed({ images }: EngineClient, ref: string): Promise<void> {
  const { repoTags, repoDigests } = await images.inspect({ ref });
  if (repoTags.length + repoDigests.length === 0) await images.remove({ ref, force: false, noPrune: true });
}

function forManagers<S extends ServiceDefinition>(service: S): Rules<S> {
  const rules = Object.keys(service).map((name) => [name, [NodeRole.NODE_ROLE_MANAGER]]);
  return Object.fromEntries(rules);
}

function cancellationOf(call: NodeJS.EventEmitter & { cancelled: boolean }): Cancellable {
  const abort = new AbortController();
  call.once("cancelled", () => abort.abort());
  if (call.cancelled) abort.abort();
  return { signal: abort.signal };
}

function cancellableUnary<Q, A>(work: (request: Q, call: Cancellable) => Promise<A>): handleUnaryCall<Q, A> {
  return unary((request, call) => work(request, cancellationOf(call)));
}

function cancellableStream<Q, A>(
  work: (request: Q, call: Cancellable) => AsyncIterable<A>,
): handleServerStreamingCall<Q, A> {
  return async (call) => {
    try {
      for await (const reply of work(call.request, cancellationOf(call))) {
        if (call.cancelled) return;
        if (!call.write(reply)) await firstOf(call, ["drain", "cancelled", "close"]);
      }
      call.end();
    } catch (error) {
      call.emit("error", toGrpc(error));
    }
  };
}
