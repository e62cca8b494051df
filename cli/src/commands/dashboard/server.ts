import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { files } from "@creel/dashboard";
import { invalid, isOutOfSequence } from "@creel/shared/errors";
import { DaemonError } from "../../error.ts";
import type { Client } from "../../rest/client.ts";
import { handlePageRequest } from "./routes.ts";

const HOST = "127.0.0.1";
const MAX_BODY = 4_096;
/** How long the single-use URL that is passed to the browser remains valid. */
const SINGLE_USE_MS = 60_000;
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

/** Both URLs carry a token in the fragment, which browsers do not send to servers. */
export interface DashboardAddresses {
  address: string;
  singleUseAddress: string;
}

/**
 * Serves the dashboard on the loopback interface until the process exits. The page sends its token in a header, because a
 * cookie would also be sent to other users' servers on other ports.
 */
export async function serveDashboard(client: Client, wantedPort: number): Promise<DashboardAddresses> {
  const newToken = () => randomBytes(24).toString("base64url");
  const token = newToken();
  const singleUse = { token: newToken(), until: Date.now() + SINGLE_USE_MS };

  async function serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { host = "", origin, authorization = "" } = request.headers;
    // Any port is accepted, because a tunnel may forward from a different one.
    if (!/^(127\.0\.0\.1|localhost)(:\d+)?$/.test(host))
      throw new HttpError(403, `open the dashboard at ${HOST}`);
    if (origin !== undefined && origin !== `http://${host}`)
      throw new HttpError(403, "cross-origin requests are not allowed");
    const url = new URL(`http://${HOST}${request.url}`);
    const route = `${request.method} ${url.pathname}`;
    const file = request.method === "GET" && Object.hasOwn(files, url.pathname) && files[url.pathname];
    if (file) return void response.writeHead(200, { "content-type": file.type }).end(file.text);
    if (
      route === "POST /api/session" &&
      Date.now() < singleUse.until &&
      hasBearerToken(authorization, singleUse.token)
    )
      singleUse.until = 0;
    else if (!hasBearerToken(authorization, token))
      throw new HttpError(401, "open the URL printed by creel dashboard");
    if (route === "POST /api/session") return sendJson(response, 200, { Token: token });
    const closed = new AbortController();
    response.on("close", () => closed.abort());
    const body = request.method === "POST" ? await readJson(request) : undefined;
    const result = await handlePageRequest(client, {
      route,
      query: url.searchParams,
      body,
      signal: closed.signal,
    });
    if (!result) throw new HttpError(404, `no such dashboard endpoint: ${route}`);
    if ("json" in result) sendJson(response, 200, result.json);
    else await sendLines(response, result.lines, closed.signal);
  }

  const server = process.getBuiltinModule("node:http").createServer((request, response) => {
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value);
    serve(request, response).catch((error: Error) => {
      if (response.headersSent) response.end(`${JSON.stringify({ message: error.message })}\n`);
      else sendJson(response, statusOf(error), { message: error.message });
    });
  });
  await once(server.listen(wantedPort, HOST), "listening").catch((error: NodeJS.ErrnoException) => {
    const reason = error.code === "EADDRINUSE" ? "it is already in use" : error.message;
    throw invalid(`cannot listen on port ${wantedPort}: ${reason}; choose another with --port`);
  });
  const base = `http://${HOST}:${(server.address() as AddressInfo).port}/#token=`;
  return { address: base + token, singleUseAddress: base + singleUse.token };
}

class HttpError extends Error {
  readonly status: number;
  constructor(status: number, message: string) {
    super(message);
    this.status = status;
  }
}

/** Maps an error to an HTTP status. 401 is reserved for an invalid dashboard token, and 412 for an outdated plan. */
function statusOf(error: Error): number {
  if (error instanceof HttpError) return error.status;
  if (isOutOfSequence(error)) return 412;
  if (!(error instanceof DaemonError)) return 400;
  return error.status === 0 || error.status === 401 ? 502 : error.status;
}

function hasBearerToken(header: string, token: string): boolean {
  const [given, wanted] = [Buffer.from(header), Buffer.from(`Bearer ${token}`)];
  return given.length === wanted.length && timingSafeEqual(given, wanted);
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  let text = "";
  for await (const chunk of request.setEncoding("utf8").iterator({ destroyOnReturn: false })) {
    text += chunk;
    if (text.length > MAX_BODY) throw new HttpError(413, "the request is too large");
  }
  return JSON.parse(text);
}

function sendJson(response: ServerResponse, status: number, value: unknown): void {
  response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(value));
}

/** Streams NDJSON with backpressure. */
async function sendLines(
  response: ServerResponse,
  lines: AsyncIterable<unknown>,
  signal: AbortSignal,
): Promise<void> {
  for await (const line of lines) {
    if (!response.headersSent) response.writeHead(200, { "content-type": "application/x-ndjson" });
    if (!response.write(`${JSON.stringify(line)}\n`)) await once(response, "drain", { signal });
  }
  response.end();
}
