import { createServer } from "node:http";
import type { MetricsBackend } from "@creel/api";
import type { Logger } from "@creel/shared";
import { listenTcp } from "../listen/listen-tcp.ts";

const LIMITS = { headersTimeout: 5_000, requestTimeout: 10_000, connectionsCheckingInterval: 2_000 };
const MAX_CONNECTIONS = 64;

/** Serves `GET /metrics` at host:port without authentication. Resolves with a function that stops it. */
export async function serveMetrics(
  metrics: MetricsBackend,
  address: string,
  logger: Logger,
): Promise<() => Promise<void>> {
  const server = createServer(LIMITS, (request, response) => {
    if (request.method !== "GET" || request.url?.split("?")[0] !== "/metrics") {
      response.writeHead(404, { "content-type": "text/plain" }).end("only GET /metrics is available\n");
      return;
    }
    metrics.render().then(
      ({ contentType, text }) => response.writeHead(200, { "content-type": contentType }).end(text),
      (error: Error) => response.writeHead(500, { "content-type": "text/plain" }).end(`${error.message}\n`),
    );
  });
  server.maxConnections = MAX_CONNECTIONS;
  const [, host, port] = /^(.*):(\d+)$/.exec(address)!;
  await listenTcp(server, { host: host || "127.0.0.1", port: Number(port) }, address, logger);
  return () =>
    new Promise((resolve) => {
      server.close(() => resolve());
      server.closeAllConnections();
    });
}
