// Sends HTTP requests at a steady rate until its standard input ends, then prints a SteadyReport. It is a separate
// program, so that it can run in a container's network namespace.
import { Agent, get } from "node:http";
import type { Socket } from "node:net";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import type { SteadyOptions, SteadyReport } from "./steady-traffic.ts";

const { targets, rate, standing, slowMs, timeoutMs }: SteadyOptions = JSON.parse(process.argv[2]!);
const report: SteadyReport = { total: 0, failures: [] };
let stopped = false;
let turn = 0;

/** Sends a request. Every tenth asks for a slow response. */
async function ask(agent: Agent | false, target: string, onSocket?: (socket: Socket) => void): Promise<void> {
  const at = Date.now();
  const path = report.total++ % 10 === 9 ? `/slow/${slowMs}` : "/";
  let connection = agent ? "standing connection" : "new connection";
  try {
    await new Promise<void>((resolve, reject) => {
      const request = get(`http://${target}${path}`, { agent, timeout: timeoutMs }, (response) => {
        const { socket, statusCode } = response;
        if (response.headers.connection === "close") ending.add(socket);
        text(response).then((body) => {
          if (statusCode === 200 && body.startsWith("hostname: ")) resolve();
          else reject(new Error(`status ${statusCode}: ${body}`));
        }, reject);
      });
      request.on("socket", (socket) => {
        onSocket?.(socket);
        const opened = () => {
          connection += ` from port ${socket.localPort}`;
        };
        if (socket.connecting) socket.once("connect", opened);
        else opened();
      });
      request.on("timeout", () => {
        ending.add(request.socket!);
        request.destroy(new Error("no answer"));
      });
      request.on("error", reject);
    });
  } catch (error) {
    report.failures.push({
      at,
      target,
      why: `${(error as Error).message} (${path}, ${connection}, after ${Date.now() - at} ms)`,
    });
  }
}

/** Connections that are expected to close: the server has announced it, or a request on them has failed. */
const ending = new WeakSet<Socket>();

/**
 * Keeps one connection open, and sends a request every `pauseMs`. Only the server may close it, after announcing
 * that.
 */
async function stand(target: string, pauseMs: number): Promise<void> {
  const agent = new Agent({ keepAlive: true, maxSockets: 1 });
  const known = new WeakSet<Socket>();
  const watch = (socket: Socket) => {
    if (known.has(socket)) return;
    known.add(socket);
    socket.on("close", () => {
      if (!stopped && !ending.has(socket))
        report.failures.push({ at: Date.now(), target, why: "a standing connection was closed" });
    });
  };
  await delay(Math.random() * pauseMs);
  while (!stopped) {
    await ask(agent, target, watch);
    await delay(pauseMs);
  }
  agent.destroy();
}

/** Sends half of all requests, each on a new connection. */
async function connect(): Promise<void> {
  const open = new Set<Promise<void>>();
  const begun = performance.now();
  for (let sent = 0; !stopped; sent++) {
    const request = ask(false, targets[turn++ % targets.length]!).finally(() => open.delete(request));
    open.add(request);
    await delay(Math.max(0, begun + (sent * 2000) / rate - performance.now()));
  }
  await Promise.all(open);
}

process.stdin.resume().on("end", () => {
  stopped = true;
});
const connections = Array.from({ length: standing }, (_, n) =>
  stand(targets[n % targets.length]!, (standing * 2000) / rate),
);
await Promise.all([connect(), ...connections]);
console.log(JSON.stringify(report));
