import assert from "node:assert/strict";
import { type ClientHttp2Session, connect } from "node:http2";
import { Agent } from "node:https";
import { setTimeout as delay } from "node:timers/promises";
import { connect as connectTls, type TLSSocket } from "node:tls";
import { ask } from "./sites.ts";

/** The limit on open requests, so that a slow machine gets fewer of them. */
const MAX_OPEN = 300;
/** The requests per second that use a mix of kinds. The rest are plain GETs, which cost this process much less. */
const MIXED_RATE = 100;
const PLAIN_CONNECTIONS = 60;

async function* slowly(): AsyncGenerator<string> {
  for (let i = 0; i < 10; i++) yield await delay(100, "0123456789");
}

/** Reads a response with a Content-Length. */
async function answerOf(parts: AsyncIterator<Buffer>): Promise<string> {
  for (let text = ""; ; ) {
    const { done, value } = await parts.next();
    if (done) throw new Error(`the connection has ended after "${text}"`);
    text += value.toString("latin1");
    const [head, length] = /^.*?^content-length: (\d+).*?\r\n\r\n/ims.exec(text) ?? [];
    if (head && text.length >= head.length + Number(length)) return text;
  }
}

/**
 * Sends requests to a site at a steady rate, without retries: on persistent and new connections, over HTTP/1.1 and
 * HTTP/2, with slow responses and slow uploads.
 */
export class Visitors {
  total = 0;
  readonly failures: string[] = [];
  /** What the test is doing, for failure messages. */
  during = "the start";
  readonly #url: string;
  readonly #ca: string;
  readonly #agent = new Agent({ keepAlive: true });
  readonly #sessions = new Map<string, ClientHttp2Session>();
  readonly #open = new Set<Promise<unknown>>();
  readonly #timer: NodeJS.Timeout;
  #mixed = 0;
  #isStopped = false;

  constructor(addresses: string[], host: string, ca: string, rate: number) {
    this.#url = `https://${host}/`;
    this.#ca = ca;
    const pause = (1000 * PLAIN_CONNECTIONS) / (rate - MIXED_RATE);
    for (let i = 0; i < PLAIN_CONNECTIONS && rate > MIXED_RATE; i++)
      this.#open.add(this.#keepAsking(addresses[i % addresses.length]!, host, pause));
    this.#timer = setInterval(() => {
      for (let i = 0; i < Math.min(rate, MIXED_RATE) / 20 && this.#open.size < MAX_OPEN; i++) {
        const address = addresses[this.#mixed % addresses.length]!;
        const kind = Math.floor(this.#mixed++ / addresses.length) % 20;
        this.total++;
        const visit = this.#visit(address, kind)
          .catch((error) =>
            this.failures.push(`during ${this.during}, kind ${kind} through ${address}: ${error.message}`),
          )
          .finally(() => this.#open.delete(visit));
        this.#open.add(visit);
      }
    }, 50);
  }

  /** Waits for the open requests. */
  async stop(): Promise<void> {
    clearInterval(this.#timer);
    this.#isStopped = true;
    await Promise.all(this.#open);
    this.#agent.destroy();
    for (const session of this.#sessions.values()) session.destroy();
  }

  /** Sends a GET every `pause` ms on one connection, reconnecting if a response closes it. Catches up after delays. */
  async #keepAsking(address: string, host: string, pause: number): Promise<void> {
    let socket: TLSSocket | undefined;
    let parts: AsyncIterator<Buffer> | undefined;
    for (let due = performance.now() + Math.random() * pause; !this.#isStopped; due += pause) {
      const early = due - performance.now();
      if (early > 0) await delay(early);
      if (!socket) {
        socket = connectTls({ host: address, port: 443, servername: host, ca: this.#ca }).on(
          "error",
          () => {},
        );
        socket.setTimeout(100_000, socket.destroy.bind(socket));
        parts = socket[Symbol.asyncIterator]();
      }
      this.total++;
      socket.write(`GET / HTTP/1.1\r\nHost: ${host}\r\n\r\n`);
      const answer = await answerOf(parts!).catch(String);
      const isGood = answer.startsWith("HTTP/1.1 200");
      if (!isGood) this.failures.push(`during ${this.during}, plain through ${address}: ${answer}`);
      if (isGood && !/^connection: close/im.test(answer)) continue;
      socket.destroy();
      socket = undefined;
    }
    socket?.destroy();
  }

  async #visit(address: string, kind: number): Promise<void> {
    const [ca, agent] = [this.#ca, this.#agent];
    if (kind >= 14) {
      // After a GOAWAY, Node itself refuses the requests that it has not sent yet. Browsers send them on a new connection.
      return await this.#visitByHttp2(address).catch((error) => {
        if (!/REFUSED_STREAM|GOAWAY/.test(`${error.code} ${error.message}`)) throw error;
        return this.#visitByHttp2(address);
      });
    }
    const body = kind === 0 ? slowly() : kind < 5 ? "0123456789".repeat(10) : "";
    const url = kind === 5 ? `${this.#url}?wait=700` : this.#url;
    const answer = await ask(address, url, {
      ca,
      body,
      method: body ? "POST" : "GET",
      ...(kind !== 6 && { agent }),
    });
    assert.equal(answer.status, 200, answer.body);
    assert.equal(JSON.parse(answer.body).bytes, body ? 100 : 0);
  }

  #visitByHttp2(address: string): Promise<void> {
    const { host } = new URL(this.#url);
    let session = this.#sessions.get(address);
    if (!session || session.closed || session.destroyed) {
      session = connect(`https://${address}`, { ca: this.#ca, servername: host }).on("error", () => {});
      this.#sessions.set(address, session);
    }
    const stream = session.request({ ":authority": host, ":path": "/", ":method": "POST" }).end("hello");
    return new Promise((resolve, reject) => {
      let status: unknown;
      stream.on("response", (headers) => (status = headers[":status"])).on("error", reject);
      stream.resume().on("close", () => (status === 200 ? resolve() : reject(new Error(`status ${status}`))));
    });
  }
}
