import { randomBytes, timingSafeEqual } from "node:crypto";
import { once } from "node:events";
import type { IncomingMessage, ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { invalid } from "@creel/shared/errors";
import type { Backend } from "./backend.ts";
import { HttpError, listenerOf, sendJson, serveFile, servePageRequest } from "./http.ts";

const HOST = "127.0.0.1";
/** How long the single-use URL that is passed to the browser remains valid. */
const SINGLE_USE_MS = 60_000;
/** Both URLs carry a token in the fragment, which browsers do not send to servers. */
export interface DashboardAddresses {
  address: string;
  singleUseAddress: string;
}

/**
 * Serves the dashboard on the loopback interface until the process exits. The page sends its token in a header, because a
 * cookie would also be sent to other users' servers on other ports.
 */
export async function serveDashboard(backend: Backend, wantedPort: number): Promise<DashboardAddresses> {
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
    if (serveFile(request, url.pathname, response)) return;
    if (
      route === "POST /api/session" &&
      Date.now() < singleUse.until &&
      hasBearerToken(authorization, singleUse.token)
    )
      singleUse.until = 0;
    else if (!hasBearerToken(authorization, token))
      throw new HttpError(401, "open the URL printed by creel dashboard");
    if (route === "POST /api/session") return sendJson(response, 200, { Token: token });
    await servePageRequest(backend, request, url, response);
  }

  const server = process.getBuiltinModule("node:http").createServer(listenerOf(serve));
  await once(server.listen(wantedPort, HOST), "listening").catch((error: NodeJS.ErrnoException) => {
    const reason = error.code === "EADDRINUSE" ? "it is already in use" : error.message;
    throw invalid(`cannot listen on port ${wantedPort}: ${reason}; choose another with --port`);
  });
  const base = `http://${HOST}:${(server.address() as AddressInfo).port}/#token=`;
  return { address: base + token, singleUseAddress: base + singleUse.token };
}

function hasBearerToken(header: string, token: string): boolean {
  const [given, wanted] = [Buffer.from(header), Buffer.from(`Bearer ${token}`)];
  return given.length === wanted.length && timingSafeEqual(given, wanted);
}
