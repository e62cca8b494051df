// The same odd requests go to Creel's proxy and to HAProxy, in front of the same task. The proxy's README explains the differences.

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect as connectHttp2, constants } from "node:http2";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { docker } from "../../src/clients/cli.ts";
import { gatewayAddress } from "../../src/inspect/gateway-address.ts";
import type { Fixture } from "../../src/lab/fixture.ts";
import { ask, everywhere, proxiesOf, type Seen, seen } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";

const HOST = "Host: odd.internal";
const GET = "GET / HTTP/1.1";
const POST = "POST / HTTP/1.1";
const CHUNKS = "3\r\nabc\r\n0\r\n\r\n";

interface Row {
  head: string[];
  body?: string;
  /** The status of Creel's answer, and of HAProxy 2.6's if that differs. */
  status: [number, number?];
  /** For requests that reach the task. */
  check?(seen: Seen): boolean;
}

const lacks = (pattern: RegExp) => (request: Seen) => !request.fields.some((field) => pattern.test(field));

const ROWS: Record<string, Row> = {
  "two lengths": {
    head: [POST, HOST, "Content-Length: 3", "Content-Length: 4"],
    body: "abcd",
    status: [400],
  },
  "a signed length": { head: [POST, HOST, "Content-Length: +3"], body: "abc", status: [400] },
  "a length and chunks": {
    head: [POST, HOST, "Content-Length: 1", "Transfer-Encoding: chunked"],
    body: CHUNKS,
    status: [200],
    check: (request) => request.bytes === 3 && lacks(/^content-length/)(request),
  },
  "an unknown coding": {
    head: [POST, HOST, "Transfer-Encoding: gzip, chunked"],
    body: CHUNKS,
    status: [400, 422],
  },
  "a broken chunk": {
    head: [POST, HOST, "Transfer-Encoding: chunked"],
    body: "x\r\nabc\r\n0\r\n\r\n",
    status: [400],
  },
  "a GET with chunks": {
    head: [GET, HOST, "Transfer-Encoding: chunked"],
    body: CHUNKS,
    status: [200],
    check: ({ bytes }) => bytes === 3,
  },
  "a blank before the colon": { head: [POST, HOST, "Content-Length : 3"], body: "abc", status: [400] },
  "a folded field": { head: [GET, HOST, "X-A: b", " c"], status: [400, 200] },
  "a NUL in a field": { head: [GET, HOST, "X-A: b\0c"], status: [400] },
  "two hosts": { head: [GET, HOST, "Host: shop.internal"], status: [400] },
  "no host": { head: ["GET / HTTP/1.0"], status: [400, 200] },
  "another host in the URL": { head: ["GET http://shop.internal/ HTTP/1.1", HOST], status: [400] },
  "a host with more": { head: [GET, "Host: odd.internal:80@evil.example"], status: [400, 200] },
  "an unknown host": { head: [GET, "Host: <b>.internal"], status: [400, 200] },
  "hop-by-hop fields": {
    head: [
      GET,
      HOST,
      "Connection: x-a, x-forwarded-for, host",
      "X-A: b",
      "Keep-Alive: 1",
      "Proxy-Authorization: c",
    ],
    status: [200],
    check: (request) => lacks(/^(x-a|keep-alive|proxy-)/)(request) && !lacks(/^x-forwarded-for/)(request),
  },
  "an upgrade to HTTP/2": {
    head: [
      GET,
      HOST,
      "Connection: upgrade, http2-settings",
      "Upgrade: h2c",
      "HTTP2-Settings: AAMAAABkAAQAAP__",
    ],
    status: [200, 400],
    check: lacks(/^upgrade/),
  },
  "a tunnel": { head: ["CONNECT odd.internal:80 HTTP/1.1", "Host: odd.internal:80"], status: [400, 502] },
  "dots before a protected path": { head: ["GET /a/../admin HTTP/1.1", HOST], status: [400, 200] },
  "an escape in a protected path": { head: ["GET /%61dmin/ HTTP/1.1", HOST], status: [400, 200] },
  "an escaped slash": {
    head: ["GET /a%2Fb//c HTTP/1.1", HOST],
    status: [200],
    check: ({ url }) => url === "/a%2Fb//c",
  },
  "a field of 60 KB": { head: [GET, HOST, `X-A: ${"b".repeat(60_000)}`], status: [200, 400] },
  "a field of 70 KB": { head: [GET, HOST, `X-A: ${"b".repeat(70_000)}`], status: [431, 400] },
  "100 fields": { head: [GET, HOST, ...Array.from({ length: 97 }, (_, i) => `X-${i}: b`)], status: [200] },
  "200 fields": {
    head: [GET, HOST, ...Array.from({ length: 200 }, (_, i) => `X-${i}: b`)],
    status: [200, 400],
  },
  "1,100 fields": {
    head: [GET, HOST, ...Array.from({ length: 1_100 }, (_, i) => `X-${i}: b`)],
    status: [431, 400],
  },
};

async function send(
  address: string,
  port: number,
  { head, body = "" }: Row,
): Promise<{ status: number; answer: string }> {
  const socket = connect(port, address).on("error", () => {});
  socket.write(`${[...head, "Connection: close"].join("\r\n")}\r\n\r\n${body}`);
  let answer = "";
  socket.on("data", (chunk) => (answer += chunk));
  await new Promise((resolve) => socket.on("close", resolve));
  return { status: Number(answer.split(" ")[1]), answer };
}

/** Adds tests for the service `shop`, whose only task is on node2. */
export function oddRequests(fixture: Fixture, ca: () => string): void {
  const address = () => fixture.lab.node("node1").address;
  const http2 = (servername: string) =>
    connectHttp2(`https://${address()}`, { ca: ca(), servername }).on("error", () => {});

  describe("and odd requests [long]", () => {
    before(async () => {
      const labels = [
        "odd.hosts=odd.internal",
        "odd.https=optional",
        "admin.hosts=odd.internal",
        "admin.paths=/admin",
        "admin.allow=192.0.2.1",
      ];
      await docker(fixture.lab).ok(
        "service",
        "update",
        "-d",
        ...labels.flatMap((it) => ["--label-add", `creel.http.${it}`]),
        "shop",
      );
      await everywhere(fixture.lab, "https://odd.internal/admin", 403, { ca: ca() });
    });

    it("are refused or made plain, mostly as by HAProxy", async () => {
      const { lab } = fixture;
      const id = await docker(lab, "node2").ok("ps", "-q", "--filter", "name=shop");
      const task = await gatewayAddress(docker(lab, "node2"), id);
      const config = join(lab.dir, "node2", "haproxy.cfg");
      const timeouts = ["client", "server", "connect"].map((name) => `timeout ${name} 60s\n`).join("");
      writeFileSync(
        config,
        `global\nmaxconn 100\nlisten site\nmode http\n${timeouts}bind :8088\nserver task ${task}:8000\n`,
      );
      const [runner, ...args] = lab.command("node2", ["haproxy", "-f", config]);
      // it is killed with the lab
      spawn(runner!, args, { stdio: "ignore" });
      const haproxy = (row: Row) => send(lab.node("node2").address, 8088, row);
      await until(
        "HAProxy answers",
        async () => (await haproxy({ head: [GET, HOST], status: [200] })).status === 200,
      );
      const differences: string[] = [];
      for (const [name, row] of Object.entries(ROWS)) {
        const [ours, theirs = ours] = row.status;
        const { status, answer } = await send(address(), 80, row);
        const isRight = status === ours && (row.check?.(JSON.parse(/\{.*\}/.exec(answer)![0])) ?? true);
        if (!isRight) differences.push(`${name}: ${answer.slice(0, 600)}`);
        // HAProxy's versions reject with different statuses, and newer ones reject more.
        const isRefused = (await haproxy(row)).status !== 200;
        if (theirs >= 400 ? !isRefused : isRefused && ours === 200)
          differences.push(`${name}: HAProxy has changed`);
      }
      assert.deepEqual(differences, []);
    });

    it("join split cookies, and follow the host of a request rather than that of its connection", async () => {
      const session = http2("shop.internal");
      const stream = session.request({
        ":authority": "odd.internal",
        ":path": "/",
        cookie: ["a=1", "b=2"] as never,
      });
      const { fields }: Seen = JSON.parse(await text(stream));
      assert.deepEqual(fields.filter((field) => /^(cookie|host)/.test(field)).sort(), [
        "cookie: a=1; b=2",
        "host: odd.internal",
      ]);
      const [headers] = await once(
        session.request({ ":authority": "odd.internal", ":path": "/admin" }),
        "response",
      );
      assert.equal(headers[":status"], 403);
      session.destroy();
    });

    it("leave other sites answering in bounded memory: slow clients and a flood of resets", async () => {
      const slow: Socket[] = [];
      for (let i = 0; i < 500; i++) {
        const socket = connect(i % 2 ? 80 : 443, address()).on("error", () => {});
        slow.push(socket.resume());
        if (i % 2) socket.write(`${GET}\r\n${HOST}\r\nX-A: ${"b".repeat(20_000)}`);
      }
      for (let round = 0; round < 10; round++) {
        const session = http2("odd.internal");
        await once(session, "connect");
        for (let i = 0; i < 300 && !session.closed && !session.destroyed; i++) {
          const stream = session
            .request({ ":authority": "odd.internal", ":path": "/?wait=1000" })
            .on("error", () => {});
          await new Promise(setImmediate);
          stream.close(constants.NGHTTP2_CANCEL);
        }
        assert.equal((await seen(address(), "https://shop.internal/api", { ca: ca() })).site, "api");
        session.destroy();
      }
      const state = readFileSync(`/proc/${proxiesOf(fixture.lab, "node1").at(-1)!.pid}/status`, "utf8");
      assert.ok(Number(/^RssAnon:\s+(\d+)/m.exec(state)![1]) < 100_000, state);
      if (process.env.CREEL_TEST_LONG)
        await until("slow clients are dropped", async () => slow.every(({ closed }) => closed), 120_000);
      for (const socket of slow) socket.destroy();
      assert.equal((await ask(address(), "http://odd.internal/")).status, 200);
    });
  });
}
