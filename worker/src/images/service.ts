import { CreelError, invalid, type Logger, messageOf, toGrpc, unary } from "@creel/shared";
import type {
  ContentChunk,
  FetchImageProgress,
  FetchImageRequest,
  NodeImagesServer,
  ReadContentRequest,
} from "@creel/shared/gen/cluster/v1/images.ts";
import type { AuthenticatedCall } from "@creel/shared/tls";
import type { ServerWritableStream } from "@grpc/grpc-js";
import type { EngineClient } from "../engine/client.ts";
import type { ImageFetcher } from "./fetcher.ts";
import { findImages } from "./find.ts";
import { sendBlobFrom } from "./send-blob.ts";
import type { TransferTracker } from "./transfer-tracker.ts";
import type { UsedTags } from "./used-tags.ts";

const MAX_DIGESTS = 1000;

export interface NodeImagesOptions {
  client: Pick<EngineClient, "images">;
  fetcher: ImageFetcher;
  transfers: TransferTracker;
  usedTags: UsedTags;
  /** Rejects if the caller has been removed from the cluster. */
  authorize(call: AuthenticatedCall): Promise<void>;
  logger: Logger;
}

/** The gRPC service that gives the cluster's other nodes access to this node's image content. */
export function nodeImagesService(options: NodeImagesOptions): NodeImagesServer {
  const { client, transfers, authorize, logger } = options;
  const { images } = client;
  const authorized = <Q, A>(work: (request: Q) => Promise<A>) =>
    unary<Q, A>((request, call) => authorize(call).then(() => work(request)));
  return {
    stat: authorized(async ({ digests }) => {
      if (digests.length > MAX_DIGESTS) {
        throw invalid(`too many digests: at most ${MAX_DIGESTS} are allowed in one request`);
      }
      const { sizes } = await images.statBlobs({ digests });
      return { blobs: digests.map((digest, i) => transfers.stat(digest, sizes[i] ?? -1)) };
    }),
    manifest: authorized(({ name, digest }) => images.getManifest({ ref: `${name}@${digest}` })),
    find: authorized(async ({ ref }) => ({ images: await findImages(images, ref, options.usedTags) })),
    read: (call) =>
      finish(
        call,
        authorize(call).then(() => sendBlob(options, call)),
        logger,
      ),
    fetch: (call) => finish(call, fetchImage(options, call), logger),
  };
}

async function sendBlob(
  { client, transfers }: NodeImagesOptions,
  call: ServerWritableStream<ReadContentRequest, ContentChunk>,
): Promise<void> {
  const { digest, offset, sent } = call.request;
  const [size = -1] = (await client.images.statBlobs({ digests: [digest] })).sizes;
  if (size < 0) throw new CreelError("no_such_blob", { digest });
  if (offset >= size) return;
  const transfer = transfers.startSending(digest, size, offset, sent);
  if (!transfer) throw new CreelError("content_busy");
  try {
    const { socket } = await client.images.readBlob({ digest, offset });
    await sendBlobFrom(socket, call, transfer.add);
  } finally {
    transfer.end();
  }
}

async function fetchImage(
  { client, fetcher }: NodeImagesOptions,
  call: ServerWritableStream<FetchImageRequest, FetchImageProgress>,
): Promise<void> {
  const { ref } = call.request;
  const [, tag, digest] = /^(.+)@(sha256:[0-9a-f]{64})$/.exec(ref) ?? [];
  if (tag === undefined) throw new CreelError("invalid_reference", { ref });
  const cancelled = new AbortController();
  call.on("cancelled", () => cancelled.abort());
  let last = { current: 0, total: 0 };
  const present = await fetcher.ensure(
    { ref, auth: undefined, onlyNodes: true },
    cancelled.signal,
    (progress) => {
      last = progress;
      call.write({ ...progress, done: false, present: false });
    },
  );
  const name = tag.replace(/:[\w.-]+$/, "");
  await client.images.tag({ source: `${name}@${digest}`, target: tag });
  call.write({ ...last, done: true, present });
}

/** Ends the stream with the result of the work. */
function finish(call: ServerWritableStream<unknown, unknown>, work: Promise<void>, logger: Logger): void {
  work.then(
    () => call.end(),
    (error: unknown) => {
      logger.debug({ error: messageOf(error) }, "could not send image content to another node");
      // destroying the stream would send no status, and the other node would wait for ever
      call.emit("error", toGrpc(error));
    },
  );
}
