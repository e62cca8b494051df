import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { createReadStream } from "node:fs";
import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { invalid } from "@creel/shared/errors";
import { readAll } from "@creel/shared/streams";
import { VERSION } from "@creel/shared/version";
import { binarySize } from "../output/format.ts";

/** Packages are held in memory. */
export const MAX_BYTES = 1 << 30;
const DOWNLOAD_MS = 30 * 60_000;
const MAX_REDIRECTS = 20;

export const isUrl = (source: string): boolean => /^https?:\/\//.test(source);

/** Strips credentials and the query (possibly a signature) from a URL, for messages. File paths are unchanged. */
export const redactSource = (source: string): string =>
  isUrl(source) ? source.replace(/\/\/[^/]*@/, "//").replace(/\?.*/, "") : source;

/** Avoids `fetch`, which would decompress a .tgz sent with `Content-Encoding: gzip`, and rejects URLs with passwords. */
async function download(url: URL, signal: AbortSignal, redirects = 0): Promise<AsyncIterable<Uint8Array>> {
  const { get } = url.protocol === "https:" ? https : http;
  const request = get(url, { signal, agent: false, headers: { "user-agent": `creel/${VERSION}` } });
  // later errors reach the reader of the response
  request.on("error", () => {});
  const [response] = (await once(request, "response")) as [http.IncomingMessage];
  const { statusCode = 0, headers } = response;
  if (statusCode === 200) return response;
  response.destroy();
  if (!headers.location || statusCode >= 400 || redirects === MAX_REDIRECTS)
    throw invalid(`the server returned HTTP ${statusCode}`);
  return await download(new URL(headers.location, url), signal, redirects + 1);
}

/** Downloads through a proxy, which Node 20 cannot do. The URL is passed on stdin to hide its password from other users. */
async function* downloadByCurl(url: URL, signal: AbortSignal): AsyncIterable<Uint8Array> {
  const curl = spawn(
    "curl",
    ["--fail", "--silent", "--show-error", "--location", "--globoff", "--config", "-"],
    {
      signal,
    },
  );
  const exited = Promise.all([once(curl, "close"), text(curl.stderr)]);
  // Awaited below, unless the consumer stops early.
  exited.catch(() => {});
  try {
    curl.stdin.on("error", () => {}).end(`url = ${JSON.stringify(url.href)}\n`);
    yield* curl.stdout;
    const [[status], stderr] = await exited;
    if (status !== 0) throw invalid(stderr.trim());
  } finally {
    curl.kill();
  }
}

function open(source: string): Promise<AsyncIterable<Uint8Array>> | AsyncIterable<Uint8Array> {
  if (!isUrl(source)) return createReadStream(source);
  const [url, signal] = [new URL(source), AbortSignal.timeout(DOWNLOAD_MS)];
  const names = url.protocol === "https:" ? ["https_proxy", "HTTPS_PROXY"] : ["http_proxy"];
  const hasProxy = [...names, "all_proxy", "ALL_PROXY"].some((name) => process.env[name]);
  const byCurl = hasProxy && spawnSync("curl", ["--version"]).status === 0;
  return byCurl ? downloadByCurl(url, signal) : download(url, signal);
}

/** The content of a file or URL. `what` completes "cannot read …". */
export async function readSource(what: string, source: string, maxBytes = MAX_BYTES): Promise<Buffer> {
  try {
    return await readAll(await open(source), maxBytes, invalid(`it is larger than ${binarySize(maxBytes)}`));
  } catch (error) {
    const { message } = ((error as Error).cause ?? error) as Error;
    throw invalid(
      `cannot read ${what} ${redactSource(source)}: ${message.replace(source, redactSource(source))}`,
    );
  }
}
