import { createHash, randomBytes } from "node:crypto";
import { createServer } from "node:net";
import { join } from "node:path";
import { CreelError, createLogger, createPromiseClient, systemClock, systemRandom } from "@creel/shared";
import { NodeImagesClient, type NodeImagesServer } from "@creel/shared/gen/cluster/v1/images.ts";
import { credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import type { EngineClient } from "../../src/engine/client.ts";
import { FastNodeImagesService } from "../../src/images/content-codec.ts";
import { PeerDownloads } from "../../src/images/peer-downloads.ts";
import type { ImagePeer } from "../../src/images/peers.ts";
import { nodeImagesService } from "../../src/images/service.ts";
import { TransferTracker } from "../../src/images/transfer-tracker.ts";

export const digestOf = (data: Uint8Array) => `sha256:${createHash("sha256").update(data).digest("hex")}`;
export const blob = (size: number) => randomBytes(size);
const logger = createLogger("fatal");

/** A node with a real gRPC service over blobs in memory. */
export class TestNode implements ImagePeer {
  readonly id: string;
  readonly hostname: string;
  readonly likely = true;
  readonly blobs = new Map<string, Uint8Array>();
  readonly transfers = new TransferTracker(systemClock);
  /** Bytes after which each stream is cut; negative: never. */
  cutAfter = -1;
  /** Total bytes served. */
  given = 0;
  calls!: ImagePeer["calls"];
  #server = new Server();
  #client: NodeImagesClient | undefined;
  #sockets = 0;
  readonly #dir: string;

  constructor(name: string, dir: string) {
    this.id = `id-${name}`;
    this.hostname = name;
    this.#dir = dir;
  }

  isAvailable = () => true;
  markFailed = () => {};

  async start(): Promise<this> {
    const address = `unix:${join(this.#dir, `${this.hostname}.sock`)}`;
    const client = { images: this.#engine() } as unknown as EngineClient;
    const service: NodeImagesServer = nodeImagesService({
      client,
      usedTags: undefined as never,
      fetcher: undefined as never,
      transfers: this.transfers,
      authorize: async () => {},
      logger,
    });
    this.#server.addService(FastNodeImagesService, { ...service });
    await new Promise<void>((resolve, reject) => {
      this.#server.bindAsync(address, ServerCredentials.createInsecure(), (error) =>
        error ? reject(error) : resolve(),
      );
    });
    this.#client = new NodeImagesClient(address, credentials.createInsecure());
    this.calls = createPromiseClient<NodeImagesServer>(
      this.#client,
      FastNodeImagesService,
      this.hostname,
      3_000,
    );
    return this;
  }

  stop(): void {
    this.#client?.close();
    this.#server.forceShutdown();
  }

  /** A fake of creel-engine's image calls. */
  #engine() {
    return {
      statBlobs: async ({ digests }: { digests: string[] }) => ({
        sizes: digests.map((digest) => this.blobs.get(digest)?.length ?? -1),
      }),
      getManifest: async ({ ref }: { ref: string }) => {
        const digest = ref.split("@")[1]!;
        const document = this.blobs.get(digest);
        if (!document) throw new CreelError("no_such_image", { ref });
        return { digest, mediaType: "application/vnd.oci.image.manifest.v1+json", document, imageId: "" };
      },
      readBlob: async ({ digest, offset }: { digest: string; offset: number }) => {
        const path = join(this.#dir, `${this.hostname}-${++this.#sockets}.sock`);
        const rest = this.blobs.get(digest)!.subarray(offset);
        const data = this.cutAfter < 0 ? rest : rest.subarray(0, this.cutAfter);
        this.given += data.length;
        const server = createServer((socket) => {
          socket.on("error", () => {});
          socket.end(data);
          server.close();
        });
        await new Promise<void>((resolve) => server.listen(path, resolve));
        return { socket: path, raw: true };
      },
    };
  }
}

/** Creates the downloads of one pull from these nodes. */
export function downloadsFrom(
  nodes: ImagePeer[],
  transfers = new TransferTracker(systemClock),
): PeerDownloads {
  return new PeerDownloads({
    image: "app:1",
    nodes: { list: async () => nodes },
    transfers,
    clock: systemClock,
    random: systemRandom,
    logger,
  });
}
