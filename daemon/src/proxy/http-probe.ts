// HTTP probes of this node's tasks. They use the same address as the proxy, but are neither logged nor counted.
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { type Answer, type Check, Outcome } from "@creel/shared/gen/cluster/v1/probation.ts";
import { contentOf, type Reply } from "./content.ts";

/** Sends one probe and waits for the response headers or, if `check.loads` is set, the content. Never rejects. */
export async function sendHttpProbe(address: string, check: Check, timeoutMs: number): Promise<Answer> {
  const result = await probeWith(check.h2c ? requestHttp2 : requestHttp1, address, check, timeoutMs);
  // any route may lead to a gRPC server, which speaks only HTTP/2
  const mayBeGrpc = check.isRoute && !check.h2c && result.outcome === Outcome.OUTCOME_CLOSED;
  if (!mayBeGrpc) return result;
  const second = await probeWith(requestHttp2, address, check, timeoutMs);
  return second.outcome === Outcome.OUTCOME_ANSWERED ? second : result;
}

type Protocol = (socket: Socket, check: Check) => Promise<Reply>;

async function probeWith(protocol: Protocol, host: string, check: Check, timeoutMs: number): Promise<Answer> {
  // errors show in the outcome
  const socket = connect({ host, port: check.port }).on("error", () => {});
  let outcome: Outcome = Outcome.OUTCOME_REFUSED;
  const exchange = async (): Promise<Reply> => {
    await once(socket, "connect");
    outcome = Outcome.OUTCOME_CLOSED;
    if (check.path === "") return { status: 0, headers: {} };
    return await protocol(check.tls ? wrapInTls(socket, check, protocol) : socket, check);
  };
  const timeout = Promise.withResolvers<Outcome>();
  const timer = setTimeout(
    () => timeout.resolve(outcome === Outcome.OUTCOME_REFUSED ? outcome : Outcome.OUTCOME_TIMEOUT),
    timeoutMs,
  );
  const start = performance.now();
  // errors show in the outcome
  const reply = await Promise.race([exchange().catch(() => outcome), timeout.promise]);
  clearTimeout(timer);
  if (typeof reply !== "object") {
    socket.destroy();
    return { outcome: reply, status: 0 };
  }
  const result: Answer = { outcome: Outcome.OUTCOME_ANSWERED, status: reply.status };
  if (check.loads) result.content = await contentOf(reply, check.loads, performance.now() - start);
  reply.body?.resume();
  // Let the server finish its response: it would log an error if it were cut off.
  if (result.status === 0) socket.destroy();
  else setTimeout(() => socket.destroy(), FINISH_MS).unref();
  return result;
}

/** Like the proxy, skips certificate verification: the connection does not leave the node. */
function wrapInTls(socket: Socket, { host }: Check, protocol: Protocol): Socket {
  const ALPNProtocols = [protocol === requestHttp2 ? "h2" : "http/1.1"];
  // errors show in the outcome
  return connectTls({ socket, servername: host, ALPNProtocols, rejectUnauthorized: false }).on(
    "error",
    () => {},
  );
}

/** Time allowed for the server to finish the response body. */
const FINISH_MS = 1_000;

function headersOf({ host, isRoute, https, loads, cookie }: Check): Record<string, string> {
  const forwarded = { "x-forwarded-host": host, "x-forwarded-proto": https ? "https" : "http" };
  return {
    "user-agent": "creel-check",
    accept: loads === "page" ? "text/html,*/*;q=0.8" : "*/*",
    ...(cookie && { cookie }),
    ...(isRoute && forwarded),
  };
}

/**
 * A published port may belong to Redis, which logs a security warning at a `Host` header. The unpaired apostrophe in this
 * earlier one is a syntax error to Redis, so it closes the connection first.
 */
const PURPOSE = { "x-creel-check": "a release's published port" };

function requestHttp1(socket: Socket, check: Check): Promise<Reply> {
  const headers = {
    ...(!check.isRoute && PURPOSE),
    ...headersOf(check),
    host: check.host,
    connection: "close",
  };
  // as lenient as the proxy, or more
  const options = { path: check.path, headers, insecureHTTPParser: true, maxHeaderSize: 1 << 20 };
  return new Promise((resolve, reject) => {
    httpRequest({ ...options, createConnection: () => socket }, (response) => {
      resolve({
        status: response.statusCode ?? 0,
        headers: response.headers,
        body: response.on("error", reject),
      });
    })
      .on("error", reject)
      .end();
  });
}

function requestHttp2(socket: Socket, check: Check): Promise<Reply> {
  return new Promise((resolve, reject) => {
    let speaksHttp2 = false;
    // some gRPC servers reject non-gRPC requests by resetting the stream
    const onEnd = () =>
      speaksHttp2 ? resolve({ status: 400, headers: {} }) : reject(new Error("it does not support HTTP/2"));
    const session = connectHttp2(`http://${check.host}`, { createConnection: () => socket })
      .on("remoteSettings", () => (speaksHttp2 = true))
      .on("error", reject);
    const body = session.request({ ...headersOf(check), ":path": check.path });
    body
      .on("response", (headers) => resolve({ status: headers[":status"] ?? 0, headers, body }))
      .on("error", onEnd)
      .on("close", () => {
        onEnd();
        session.close();
      });
  });
}
