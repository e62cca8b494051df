// Creel's own requests to a task of this node. They take the way that the proxy takes, and are neither logged nor counted.
import { once } from "node:events";
import { request as httpRequest } from "node:http";
import { connect as connectHttp2 } from "node:http2";
import { connect, type Socket } from "node:net";
import { connect as connectTls } from "node:tls";
import { type Answer, type Check, Outcome } from "@creel/shared/gen/cluster/v1/probation.ts";

const silence = (outcome: Outcome): Answer => ({ outcome, status: 0 });
const answered = (status: number): Answer => ({ outcome: Outcome.OUTCOME_ANSWERED, status });

/** Sends one request, and waits for the header of its answer. Never rejects. */
export async function ask(address: string, check: Check, timeoutMs: number): Promise<Answer> {
  const answer = await askBy(check.h2c ? byHttp2 : byHttp1, address, check, timeoutMs);
  // gRPC passes through any route, and its servers speak nothing else
  const mayBeGrpc = check.isRoute && !check.h2c && answer.outcome === Outcome.OUTCOME_CLOSED;
  if (!mayBeGrpc) return answer;
  const second = await askBy(byHttp2, address, check, timeoutMs);
  return second.outcome === Outcome.OUTCOME_ANSWERED ? second : answer;
}

type Protocol = (socket: Socket, check: Check) => Promise<Answer>;

async function askBy(protocol: Protocol, host: string, check: Check, timeoutMs: number): Promise<Answer> {
  // errors show in the outcome
  const socket = connect({ host, port: check.port }).on("error", () => {});
  let outcome: Outcome = Outcome.OUTCOME_REFUSED;
  const exchange = async (): Promise<Answer> => {
    await once(socket, "connect");
    outcome = Outcome.OUTCOME_CLOSED;
    if (check.path === "") return answered(0);
    return await protocol(check.tls ? secured(socket, check, protocol) : socket, check);
  };
  const timeout = Promise.withResolvers<Answer>();
  const timer = setTimeout(
    () => timeout.resolve(silence(outcome === Outcome.OUTCOME_REFUSED ? outcome : Outcome.OUTCOME_TIMEOUT)),
    timeoutMs,
  );
  const answer = await Promise.race([exchange().catch(() => silence(outcome)), timeout.promise]);
  clearTimeout(timer);
  // A server that is cut off in mid-answer logs an error, so it may finish.
  if (answer.status === 0) socket.destroy();
  else setTimeout(() => socket.destroy(), FINISH_MS).unref();
  return answer;
}

/** Any certificate will do, as for the proxy: the connection does not leave the node. */
function secured(socket: Socket, { host }: Check, protocol: Protocol): Socket {
  const ALPNProtocols = [protocol === byHttp2 ? "h2" : "http/1.1"];
  // errors show in the outcome
  return connectTls({ socket, servername: host, ALPNProtocols, rejectUnauthorized: false }).on(
    "error",
    () => {},
  );
}

/** For the body of an answer. */
const FINISH_MS = 1_000;

function headersOf({ host, isRoute, https }: Check): Record<string, string> {
  const forwarded = { "x-forwarded-host": host, "x-forwarded-proto": https ? "https" : "http" };
  return { "user-agent": "creel-check", accept: "*/*", ...(isRoute && forwarded) };
}

function byHttp1(socket: Socket, check: Check): Promise<Answer> {
  const headers = { ...headersOf(check), host: check.host, connection: "close" };
  // as lenient as the proxy, or more
  const options = { path: check.path, headers, insecureHTTPParser: true, maxHeaderSize: 1 << 20 };
  return new Promise((resolve, reject) => {
    httpRequest({ ...options, createConnection: () => socket }, (response) => {
      response.on("error", reject).resume();
      resolve(answered(response.statusCode ?? 0));
    })
      .on("error", reject)
      .end();
  });
}

function byHttp2(socket: Socket, check: Check): Promise<Answer> {
  return new Promise((resolve, reject) => {
    let speaksHttp2 = false;
    // some servers of gRPC refuse other requests by resetting their stream
    const onEnd = () =>
      speaksHttp2 ? resolve(answered(400)) : reject(new Error("it does not speak HTTP/2"));
    const session = connectHttp2(`http://${check.host}`, { createConnection: () => socket })
      .on("remoteSettings", () => (speaksHttp2 = true))
      .on("error", reject);
    session
      .request({ ...headersOf(check), ":path": check.path })
      .on("response", (headers) => resolve(answered(headers[":status"] ?? 0)))
      .on("error", onEnd)
      .on("close", () => {
        onEnd();
        session.close();
      })
      .resume();
  });
}
