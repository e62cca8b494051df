import { rmSync } from "node:fs";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { type Logger, messageOf } from "@creel/shared";
import type { PeerDownloads } from "./peer-downloads.ts";

const PATH = /^\/v2\/([\w./:-]+)\/(manifests|blobs)\/(sha256:[0-9a-f]{64})$/;
const RANGE = /^bytes=(\d{1,15})-$/;
const RETRY_AFTER_SECONDS = 1;
/** The engine reuses connections between layers. */
const KEEP_ALIVE_MS = 600_000;

/** A UNIX socket on which creel-engine finds other nodes' image content, as in a read-only registry. */
export interface PeerSocket {
  readonly path: string;
  close(): Promise<void>;
}

/** Serves manifests and blobs (from any offset) of the cluster's other nodes, by digest. */
export async function openPeerSocket(
  path: string,
  downloads: PeerDownloads,
  logger: Logger,
): Promise<PeerSocket> {
  const server = createServer((request, response) => {
    handle(downloads, request, response).catch((error: unknown) => {
      logger.debug(
        { url: request.url, error: messageOf(error) },
        "could not serve image content from other nodes",
      );
      if (response.headersSent) response.destroy();
      else sendError(response, 500, "UNKNOWN", "image content could not be fetched from other nodes");
    });
  });
  server.keepAliveTimeout = KEEP_ALIVE_MS;
  rmSync(path, { force: true });
  await listen(server, path);
  return {
    path,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}

function listen(server: Server, path: string): Promise<void> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    // so that only the owner can ever connect
    const previous = process.umask(0o177);
    server.listen(path, resolve);
    process.umask(previous);
  });
}

async function handle(
  downloads: PeerDownloads,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const { method, url = "" } = request;
  if (method !== "GET" && method !== "HEAD")
    return sendError(response, 405, "UNSUPPORTED", "only GET and HEAD are supported");
  const path = url.split("?")[0];
  if (path === "/v2/" || path === "/v2") return void response.writeHead(200).end();
  const [, name, kind, digest] = PATH.exec(path) ?? [];
  if (name === undefined || digest === undefined)
    return sendError(response, 404, "NAME_UNKNOWN", "content is only available by its digest");
  if (kind === "manifests") await sendManifest(downloads, name, digest, response);
  else await sendBlob(downloads, digest, request, response);
}

async function sendManifest(
  downloads: PeerDownloads,
  name: string,
  digest: string,
  response: ServerResponse,
) {
  const manifest = await downloads.manifest(name, digest);
  if (!manifest) return sendError(response, 404, "MANIFEST_UNKNOWN", `no node has manifest ${digest}`);
  response.writeHead(200, {
    "content-type": manifest.mediaType,
    "content-length": manifest.document.length,
    "docker-content-digest": digest,
  });
  response.end(response.req.method === "HEAD" ? undefined : manifest.document);
}

async function sendBlob(
  downloads: PeerDownloads,
  digest: string,
  request: IncomingMessage,
  response: ServerResponse,
): Promise<void> {
  const range = request.headers.range;
  const [, first] = RANGE.exec(range ?? "bytes=0-") ?? [];
  if (first === undefined)
    return sendError(response, 416, "RANGE_INVALID", "only ranges of the form bytes=N- are supported");
  const offset = Number(first);
  const disconnected = new AbortController();
  response.once("close", () => disconnected.abort());
  const download = await downloads.blob(digest, offset, disconnected.signal);
  if (download === "absent") return sendError(response, 404, "BLOB_UNKNOWN", `no node has blob ${digest}`);
  if (download === "busy") {
    response.setHeader("retry-after", RETRY_AFTER_SECONDS);
    return sendError(response, 503, "TOOMANYREQUESTS", "the nodes that have the blob are busy sending it");
  }
  const { size, bytes } = download;
  if (offset > 0 && offset >= size) {
    response.setHeader("content-range", `bytes */${size}`);
    return sendError(response, 416, "RANGE_INVALID", `the blob has ${size} bytes`);
  }
  response.writeHead(range === undefined ? 200 : 206, {
    "content-type": "application/octet-stream",
    "content-length": size - offset,
    "docker-content-digest": digest,
    "accept-ranges": "bytes",
    ...(range !== undefined && { "content-range": `bytes ${offset}-${size - 1}/${size}` }),
  });
  if (request.method === "HEAD") return void response.end();
  await pipeline(Readable.from(bytes, { objectMode: false }), response);
}

/** Sends an error in the registries' format. */
function sendError(response: ServerResponse, status: number, code: string, message: string): void {
  response.writeHead(status, { "content-type": "application/json" });
  response.end(JSON.stringify({ errors: [{ code, message }] }));
}
