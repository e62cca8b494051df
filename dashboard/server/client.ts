import { once } from "node:events";
import { type IncomingMessage, request } from "node:http";
import type { Duplex } from "node:stream";
import { jsonLines, type RestClient, requestTarget, resolveCall } from "@creel/shared/client/calls";
import { DaemonError } from "@creel/shared/client/errors";
import type { Clock } from "@creel/shared/clock";
import { readAll } from "@creel/shared/streams";

/** A client that sends each request on a new connection, and none once `revoked` has aborted. */
export function clientOver(connect: () => Duplex, clock: Clock, revoked: AbortSignal): RestClient {
  const open: RestClient["open"] = async (key, ...[call]) => {
    if (revoked.aborted) throw new DaemonError(403, "the login has ended");
    const { method, path, query, body, signal } = resolveCall(key, call);
    const sent = request({
      method,
      path: requestTarget(path, query),
      headers: { host: "docker", connection: "close", "content-type": "application/json" },
      signal: signal ? AbortSignal.any([signal, revoked]) : revoked,
      createConnection: connect,
    });
    // later errors also end the response, whose reader reports them
    sent.on("error", () => {}).end(JSON.stringify(body));
    const [response] = (await once(sent, "response")) as [IncomingMessage];
    const { statusCode = 0 } = response;
    if (statusCode < 400) return response;
    throw new DaemonError(statusCode, JSON.parse(`${await readAll(response)}`).message);
  };
  return {
    clock,
    open,
    async call(key, ...call) {
      const text = `${await readAll(await open(key, ...call))}`;
      return text === "" ? undefined : JSON.parse(text);
    },
    async *lines(key, ...call) {
      yield* jsonLines(await open(key, ...call));
    },
  };
}
