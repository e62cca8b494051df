import { execFile } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import { get } from "node:http";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { connect, createSecureContext, type TLSSocket } from "node:tls";
import { promisify } from "node:util";
import { percentile } from "../measure.ts";
import { find } from "../peers.ts";
import { cpuOf, memoryOf } from "../processes.ts";
import type { Side } from "./others.ts";

export const HOST = "site0.bench.internal";
/** 64 requests at a time with each. */
export const PROTOCOLS = { "HTTP/1.1": ["--h1", "-c", "64"], "HTTP/2": ["-c", "4", "-m", "16"] };
const OPENED_AT_ONCE = 32;

const target = (address: string, { port }: Side) => [
  `--connect-to=${address}:${port}`,
  `https://${HOST}/bytes/1000`,
];

async function h2load(address: string, side: Side, requests: number, options: string[]): Promise<void> {
  const { stdout } = await promisify(execFile)(find("h2load")!, [
    "-n",
    String(requests),
    ...options,
    ...target(address, side),
  ]);
  if (!stdout.includes(`status codes: ${requests} 2xx`))
    throw new Error(`${side.name} has failed requests:\n${stdout}`);
}

/** Requests for each second of the proxy's processor time. */
export async function rateOf(address: string, side: Side, options: string[]): Promise<number> {
  const requests = side.name === "Caddy" ? 6_400 : 19_200;
  const before = cpuOf(side.pid);
  await h2load(address, side, requests, options);
  return requests / (cpuOf(side.pid) - before);
}

/** The 99th percentile of the times of requests at 1,000 a second, in milliseconds. */
export async function p99Of(address: string, side: Side, dir: string): Promise<number> {
  const log = join(dir, "h2load.log");
  rmSync(log, { force: true });
  await h2load(address, side, 3_000, ["--h1", "-c", "10", "--rps", "100", `--log-file=${log}`]);
  const lines = readFileSync(log, "utf8").trimEnd().split("\n");
  return percentile(
    lines.map((line) => Number(line.split("\t")[2]) / 1000),
    99,
  );
}

/** The proxy's resident memory in MB, with so many connections that have each had one request. */
export async function memoryWith(connections: number, address: string, side: Side): Promise<number> {
  const secureContext = createSecureContext();
  const sockets: TLSSocket[] = [];
  async function open(): Promise<void> {
    while (sockets.length < connections) {
      const options = { host: address, port: side.port, servername: HOST };
      const socket = connect({ ...options, secureContext, rejectUnauthorized: false });
      sockets.push(socket);
      socket.write(`GET /bytes/1000 HTTP/1.1\r\nHost: ${HOST}\r\n\r\n`);
      const answer = String(await once(socket, "data", { signal: AbortSignal.timeout(30_000) }));
      if (!answer.startsWith("HTTP/1.1 200")) throw new Error(`${side.name} has answered ${answer}`);
    }
  }
  try {
    await Promise.all(Array.from({ length: OPENED_AT_ONCE }, open));
    await delay(5_000);
    if (sockets.some(({ readableEnded }) => readableEnded))
      throw new Error(`${side.name} has closed connections`);
    return memoryOf(side.pid).rss;
  } finally {
    for (const socket of sockets) socket.destroy();
  }
}

/** Resolves as soon as the node redirects the host to HTTPS. */
export async function knows(address: string, host: string): Promise<void> {
  const status = () =>
    new Promise((resolve) =>
      get({ host: address, headers: { host } }, (response) => resolve(response.resume().statusCode)).on(
        "error",
        resolve,
      ),
    );
  for (const end = Date.now() + 60_000; (await status()) !== 308; await delay(2))
    if (Date.now() > end) throw new Error(`${address} does not serve ${host}`);
}
