// HTTP handling that the local and the shared address both use: headers, static files, errors and streams.
import { once } from "node:events";
import type { IncomingMessage, RequestListener, ServerResponse } from "node:http";
import { files } from "@creel/dashboard";
import { DaemonError } from "@creel/shared/client/errors";
import { CreelError, isOutOfSequence } from "@creel/shared/errors";
import type { Backend } from "./backend.ts";
import { handlePageRequest } from "./routes.ts";

const MAX_BODY = 4_096;
const HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src 'self'; " +
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "cross-origin-opener-policy": "same-origin",
  "cross-origin-resource-policy": "same-origin",
  "x-content-type-options": "nosniff",
  "referrer-policy": "same-origin",
  "cache-control": "no-store",
};

/** Adds the security headers to the responses of `serve`, and sends its errors. */
export function listenerOf(
  serve: (request: IncomingMessage, response: ServerResponse) => Promise<void>,
): RequestListener {
  return (request, response) => {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value);
    serve(request, response).catch((error: Error) => {
      if (response.headersSent) response.end(`${JSON.stringify({ message: error.message })}\n`);
      else if (request.headers.accept?.startsWith("text/html")) sendErrorPage(response, error);
      else sendJson(response, statusOf(error), { message: error.message });
    });
  };
}

/** Serves a static file, which needs no login. Returns false if the request is not for one. */
export function serveFile({ method }: IncomingMessage, path: string, response: ServerResponse): boolean {
  const file = method === "GET" && Object.hasOwn(files, path) && files[path];
  if (file) response.writeHead(200, { "content-type": file.type }).end(file.text);
  return Boolean(file);
}

/** Serves a request whose origin and user have been checked. */
export async function servePageRequest(
  backend: Backend,
  request: IncomingMessage,
  url: URL,
  response: ServerResponse,
): Promise<void> {
  const route = `${request.method} ${url.pathname}`;
  const closed = new AbortController();
  response.on("close", () => closed.abort());
  const body = request.method === "POST" ? await readJson(request) : undefined;
  const result = await handlePageRequest(backend, {
    route,
    query: url.searchParams,
    body,
    signal: closed.signal,
  });
  if (!result) throw new HttpError(404, `no such dashboard endpoint: ${route}`);
  if ("json" in result) return sendJson(response, 200, result.json);
  // fails only if the page has gone, which also ends the other lines
  if (result.log) sendLines(response, result.log, closed.signal).catch(() => {});
  await sendLines(response, result.lines, closed.signal);
  response.end();
}

export class HttpError extends Error {
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Maps an error to an HTTP status. 401 is reserved for an invalid token or session, and 412 for an outdated plan. */
function statusOf(error: Error): number {
  if (error instanceof HttpError) return error.status;
  if (isOutOfSequence(error)) return 412;
  if (!(error instanceof DaemonError || error instanceof CreelError)) return 400;
  return error.status === 0 || error.status === 401 ? 502 : error.status;
}

export async function readJson(request: IncomingMessage, maxLength = MAX_BODY): Promise<unknown> {
  let text = "";
  for await (const chunk of request.setEncoding("utf8").iterator({ destroyOnReturn: false })) {
    text += chunk;
    if (text.length > maxLength) throw new HttpError(413, "the request is too large");
  }
  return JSON.parse(text);
}

export function sendJson(response: ServerResponse, status: number, value: unknown): void {
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(value));
}

/** For a browser that opens a page. It loads no other file, since the rate limit would reject that too. */
function sendErrorPage(response: ServerResponse, error: Error): void {
  const text = error.message.replace(/[<&]/g, (sign) => `&#${sign.charCodeAt(0)};`);
  if (response.hasHeader("retry-after"))
    response.setHeader("refresh", `${response.getHeader("retry-after")}`);
  response.setHeader(
    "content-security-policy",
    "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'",
  );
  response.writeHead(statusOf(error), { "content-type": "text/html; charset=utf-8" }).end(
    `<!doctype html><html lang="en"><meta name="viewport" content="width=device-width"><title>Creel</title>
<style>:root { color-scheme: light dark; font-family: system-ui; text-align: center; margin: 18vh 20px }
p::first-letter { text-transform: uppercase }</style>
<main><h1>This page is not available</h1><p>${text}</p></main>`,
  );
}

/** Streams NDJSON with backpressure. */
async function sendLines(
  response: ServerResponse,
  lines: AsyncIterable<unknown>,
  signal: AbortSignal,
): Promise<void> {
  for await (const line of lines) {
    if (response.writableEnded) return;
    if (!response.headersSent) response.writeHead(200, { "content-type": "application/x-ndjson" });
    if (!response.write(`${JSON.stringify(line)}\n`)) await once(response, "drain", { signal });
  }
}
