// Slightly malformed requests and responses, and legitimate clients that are slow or numerous. Each goes through
// one proxy, and through two.
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect as connectHttp2 } from "node:http2";
import { connect } from "node:net";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { text } from "node:stream/consumers";
import { setTimeout as delay } from "node:timers/promises";
import { connect as connectTls } from "node:tls";
import { program } from "../../src/clients/cli.ts";
import { ask, seen } from "../../src/sites/sites.ts";
import { until } from "../../src/wait.ts";
import { curl, type Edge } from "./edge.ts";

const PROTOCOLS = [
  ["--http1.1", "http://plain.internal"],
  ["--http2-prior-knowledge", "http://plain.internal"],
  ["--http1.1", "https://plain.internal"],
  ["--http2", "https://plain.internal"],
] as const;

const request = (line: string, fields = ""): string =>
  `${line} HTTP/1.1\r\nHost: plain.internal\r\n${fields}\r\n`;

export function lenience(edge: Edge): void {
  const eachWay = (check: (address: string, flag: string, origin: string) => Promise<void>) =>
    Promise.all(
      edge.addresses.flatMap((address) => PROTOCOLS.map(([flag, origin]) => check(address, flag, origin))),
    );

  describe("pass [long]", () => {
    it("URLs with quotes and brackets, by each protocol", async () => {
      await eachWay(async (address, flag, origin) => {
        const output = await curl(address, flag, `${origin}/a<b>/long/enough/to/be/packed?query=up{job="x"}`);
        assert.match(output, flag === "--http1.1" ? /^HTTP\/1.1 200/ : /^HTTP\/2 200/);
        assert.ok(
          output.includes('"url":"/a%3Cb%3E/long/enough/to/be/packed?query=up{job=%22x%22}"'),
          output,
        );
      });
      const url = 'http://plain.internal/?q="x"';
      const reused = await curl(
        edge.addresses[0],
        "-d",
        'GET /" HTTP/1.1\r\n',
        "-w",
        " new:%{num_connects}",
        url,
        url,
      );
      assert.deepEqual(reused.match(/"bytes":\d+} new:\d/g), ['"bytes":17} new:1', '"bytes":17} new:0']);
    });

    it("such URLs in a pipeline, and leave the bodies between them as they are", async () => {
      const body = 'GET /?" HTTP/1.1\r\n\r\n';
      for (const address of edge.addresses) {
        const socket = connect(80, address);
        socket.write(
          request('GET /?"1') +
            `${request('POST /?"2', "Content-Length: 20\r\n")}${body}\r\n` +
            `${request('POST /?"3', "Transfer-Encoding: chunked\r\n")}14\r\n${body}\r\n0\r\n\r\n` +
            request('GET /?"4', "Connection: close\r\n"),
        );
        const got = (await text(socket)).match(/(?<="url":")[^"]+|(?<="bytes":)\d+/g);
        assert.equal(got?.join(" "), "/?%221 0 /?%222 20 /?%223 20 /?%224 0");
      }
    });

    it("their answers to a client that closes its side after its requests", async () => {
      const sent = `${request("POST /?wait=300", "Content-Length: 3\r\n")}abc${request("GET /large?bytes=5000000")}`;
      const sockets = edge.addresses.flatMap((host) => [
        connect(80, host),
        connectTls({ host, port: 443, servername: "plain.internal", ca: edge.ca }),
      ]);
      for (const got of await Promise.all(sockets.map((socket) => text(socket.end(sent))))) {
        assert.match(got.slice(0, 2000), /^HTTP\/1.1 200 .*"bytes":3}HTTP\/1.1 200 /s);
        assert.equal(got.length - got.indexOf("\0"), 5_000_000);
      }
    });

    it("their answers to a client that closes its side without ending TLS", async () => {
      for (const address of edge.addresses) {
        const plain = connect({ host: address, port: 443, allowHalfOpen: true });
        const socket = connectTls({
          socket: Duplex.fromWeb(Duplex.toWeb(plain)),
          servername: "plain.internal",
          ca: edge.ca,
        });
        await once(socket, "secureConnect");
        socket.write(request("GET /large?bytes=5000000"), () => plain.end());
        const got = await text(socket);
        assert.equal(got.length - got.indexOf("\0"), 5_000_000);
      }
    });

    it("a reset to a client of HTTP/1.0 if the task cuts its answer off, and only then", async () => {
      for (const address of edge.addresses) {
        const get = (url: string) => curl(address, "--http1.0", "--no-alpn", url);
        for (const origin of ["http://plain.internal", "https://plain.internal"]) {
          assert.match(await get(`${origin}/parts`), /firstlast$/);
          await assert.rejects(get(`${origin}/parts?cut`), /reset by peer|errno 104/);
        }
      }
    });

    it("the refusal of a task that closes while the body is still coming", async () => {
      const file = join(edge.lab.dir, "upload");
      writeFileSync(file, Buffer.alloc(30 << 20));
      for (const query of ["length", ""])
        await eachWay(async (address, flag, origin) => {
          const upload = curl(address, flag, "-H", "Expect:", "-T", file, `${origin}/refuse?${query}`);
          if (flag === "--http1.1") assert.match(await upload, /^HTTP\/1.1 413.*too large$/s);
          // On seeing the status, curl ends its stream short of the announced length, so it may not get the body.
          else assert.match(await upload.catch(({ stdout }) => stdout), /^HTTP\/2 413/);
        });
    });

    it("the end of an answer by TLS to such a client, if it has little room", () => {
      // Node cannot set a socket's buffer
      const script = `import contextlib, socket, ssl, sys, time
for size in range(40000, 400000, 20000):
    plain = socket.socket()
    plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
    plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)
    plain.connect((sys.argv[1], 443))
    received, sent = ssl.MemoryBIO(), ssl.MemoryBIO()
    tls = ssl.create_default_context(cadata=sys.argv[2]).wrap_bio(received, sent, server_hostname="plain.internal")
    while not tls.version():
        try:
            tls.do_handshake()
        except ssl.SSLWantReadError:
            plain.sendall(sent.read())
            received.write(plain.recv(65536) or sys.exit("closed"))
    tls.write(b"GET /large?bytes=%d HTTP/1.1\\r\\nHost: plain.internal\\r\\n\\r\\n" % size)
    with contextlib.suppress(ssl.SSLWantReadError):
        tls.unwrap()
    plain.sendall(sent.read())
    time.sleep(0.1)
    print(max(0, size - len(plain.makefile("rb").read())))`;
      const { stdout, stderr } = program("python3", ["-c", script, edge.addresses[1], edge.ca]);
      assert.equal(stdout.trim().split("\n").join(""), "0".repeat(18), stdout + stderr);
    });

    it("early hints and hundreds of fields", () =>
      eachWay(async (address, flag, origin) => {
        const many = Array.from({ length: 300 }, (_, i) => ["-H", `y-${i}: b`]).flat();
        const output = await curl(address, flag, ...many, `${origin}/hints?fields=900`);
        assert.match(
          output,
          /^HTTP\/\S+ 103.*\r\nlink: <\/a.css>; rel=preload; as=style\r\n\r\nHTTP\/\S+ 200/,
        );
        assert.match(output, /^x-899: b\r$.*"y-299: b"/ms);
      }));

    it("sloppy answers, and ask only once for one that cannot be read", async () => {
      for (const address of edge.addresses) {
        for (const path of ["/folded", "/blank", "/no-reason", "/line-feeds", "/until-close"])
          assert.equal((await ask(address, `http://plain.internal${path}`)).body, "ok", path);
        for (const url of [`/garbage?${address}`, `/${address}?fields=3000`]) {
          const { status, body } = await ask(address, `http://plain.internal${url}`);
          assert.deepEqual(
            [status, body],
            [502, "The upstream response is not valid HTTP, or its headers are too large.\n"],
          );
          assert.equal((await ask(address, `http://plain.internal/calls?of=${url}`)).body, "1");
        }
      }
    });

    it("more open streams than a task allows on one connection", async () => {
      const sessions = edge.addresses.map((address) => connectHttp2(`http://${address}`));
      const headers = { ":authority": "rpc.internal", ":method": "POST", "content-type": "application/grpc" };
      for (const session of sessions) {
        const open = async () => (await once(session.request(headers), "response"))[0][":status"];
        const statuses: number[] = await Promise.all(Array.from({ length: 30 }, open));
        for (let i = 0; i < 30; i++) statuses.push(await open());
        assert.deepEqual(new Set(statuses), new Set([200]));
      }
      for (const session of sessions) session.destroy();
    });

    it("large HTTP/2 uploads, with a large window for a limited number of connections", async () => {
      const body = Buffer.alloc(1 << 20);
      const headers = { ":authority": "plain.internal", ":method": "POST", "content-length": body.length };
      const largeWindowsAmong = async (length: number): Promise<number> => {
        const sessions = Array.from({ length }, () => connectHttp2(`http://${edge.addresses[0]}`));
        try {
          for (const session of sessions)
            assert.equal(JSON.parse(await text(session.request(headers).end(body))).bytes, body.length);
          return sessions.filter(({ remoteSettings }) => remoteSettings.initialWindowSize === 4 << 20).length;
        } finally {
          for (const session of sessions) session.destroy();
        }
      };
      await until("16 connections get one", async () => (await largeWindowsAmong(18)) === 16);
      await until("closed connections return theirs", async () => (await largeWindowsAmong(1)) === 1);
    });

    it("a refusal to a client that reads only when it has sent all", async () => {
      const body = Buffer.alloc(20 << 20, "a");
      const heads = {
        413: `POST / HTTP/1.1\r\nHost: limits.internal\r\nContent-Length: ${body.length}\r\n\r\n`,
        431: "GET / HTTP/1.1\r\nHost: limits.internal\r\nX-A: ",
      };
      for (const [status, head] of Object.entries(heads)) {
        const socket = connect(80, edge.addresses[0]).pause();
        socket.write(head);
        await once(socket.end(body), "finish");
        assert.equal((await text(socket)).split(" ")[1], status);
      }
    });

    it("the reason for refusing what is no request, also after one that is", async () => {
      const good = "GET /.creel/ready HTTP/1.1\r\nHost: a\r\n";
      const rows: [number, string, RegExp][] = [
        [80, "hello\r\n\r\n", /^HTTP\/1.1 400 .*does not begin with a line such as/s],
        [80, `${good}X A: b\r\n\r\n`, /^HTTP\/1.1 400 .*a header is malformed/s],
        [80, `${good}Cookie: ${"a".repeat(70_000)}\r\n\r\n`, /^HTTP\/1.1 431 .*exceed 64 KiB/s],
        [80, `GET /${"a".repeat(70_000)} HTTP/1.1\r\n\r\n`, /^HTTP\/1.1 414 .*URL is longer/s],
        [80, request(`GET /?${'"'.repeat(30_000)}`), /^HTTP\/1.1 414 .*after percent-encoding/s],
        [
          80,
          `${request("POST /", "Transfer-Encoding: chunked\r\n")}0\r\nA: b\n\n${good}\r\n`,
          /^HTTP\/1.1 400 .*body is incomplete/s,
        ],
        [80, request("CONNECT other.internal:443"), /^HTTP\/1.1 400 .*does not support CONNECT/s],
        [443, `${good}\r\n`, /^HTTP\/1.1 400 .*sent to an HTTPS port/s],
      ];
      for (const [port, sent, expected] of rows) {
        const socket = connect(port, edge.addresses[0]);
        socket.write(sent);
        assert.match(await text(socket), expected);
        if (port === 443) continue;
        const pipeline = connect(port, edge.addresses[0]);
        pipeline.write(`${good}\r\n${sent}`);
        assert.match((await text(pipeline)).split("This node is ready.\n")[1] ?? "", expected);
      }
      const reused = connect(80, edge.addresses[0]);
      reused.write(`${good}\r\n`);
      await once(reused, "readable");
      reused.write("hello\r\n\r\n");
      assert.match(await text(reused), /is ready.*HTTP\/1.1 400 .*does not begin with/s);
      const session = connectHttp2(`http://${edge.addresses[0]}`, { maxSendHeaderBlockLength: 1 << 20 });
      const answerTo = (fields: object) =>
        text(session.request({ ":authority": "plain.internal", ...fields }));
      try {
        assert.match(await answerTo({ cookie: "a".repeat(70_000) }), /exceed 64 KiB/);
        assert.match(await answerTo({ ":path": `/${"a".repeat(70_000)}` }), /URL is longer than 64 KiB/);
        assert.match(await answerTo({ ":path": `/.creel/ready?${"a".repeat(30_000)}"` }), /is ready/);
      } finally {
        session.destroy();
      }
    });

    it("only what comes within the route's timeouts", async () => {
      const stall = async (address: string) => {
        const socket = connect(80, address);
        socket.write("POST / HTTP/1.1\r\nHost: limits.internal\r\nContent-Length: 2\r\n\r\na");
        assert.match(await text(socket), /^HTTP\/1.1 408 .*body is incomplete/s);
      };
      const wait = async (address: string) =>
        assert.equal((await ask(address, "http://limits.internal/?wait=50000")).status, 504);
      const startedAt = Date.now();
      await Promise.all([...edge.addresses.map(stall), ...edge.addresses.map(wait)]);
      assert.ok(Date.now() - startedAt < 50_000);
    });

    it("what a host's own routes leave to its wildcard", async () => {
      const site = async (url: string) => (await seen(edge.addresses[0], url, { ca: edge.ca })).site;
      assert.equal(await site("https://a.wild.internal/api"), "side");
      assert.equal(await site("https://a.wild.internal/"), "site");
    });

    it("a slow download and a typed header, but keep no request of a client that has gone or never reads", async () => {
      const bytes = 30 << 20;
      const read = async (address: string) => {
        const socket = connect(80, address).pause();
        socket[address === edge.addresses[0] ? "end" : "write"](
          `GET /large?bytes=${bytes} HTTP/1.1\r\nHost: plain.internal\r\nConnection: close\r\n\r\n`,
        );
        let got = 0;
        for (let second = 0; second < 200; second++) {
          await delay(1000);
          got += socket.read(4096)?.length ?? 0;
        }
        for await (const chunk of socket) got += chunk.length;
        assert.ok(got > bytes, `${got} bytes`);
      };
      // the buffers of the two kernels can hold all of the first answer
      const pause = async () => {
        const socket = connect(80, edge.addresses[0]).pause();
        socket.write(request("GET /large?bytes=6000000"));
        await delay(200_000);
        socket.write(request("GET /", "Connection: close\r\n"));
        assert.ok((await text(socket)).indexOf("\0HTTP/1.1 200 ") > 6_000_000);
      };
      const isOver = (address: string, url: string) => async () =>
        (await ask(address, `http://plain.internal/calls?of=closed:${encodeURIComponent(url)}`)).body === "1";
      const neverRead = async (address: string, route: string, withinMs: number) => {
        const url = `/large?bytes=${2 * bytes}&${address}${route}`;
        const socket = connect(80, address).pause();
        socket.write(`GET ${url} HTTP/1.1\r\nHost: ${route}.internal\r\n\r\n`);
        await until(`the task is rid of ${url}`, isOver(address, url), withinMs);
        assert.ok((await text(socket)).length < 2 * bytes);
      };
      const type = async () => {
        const socket = connect(80, edge.addresses[0]);
        for (const letter of "GET / HTTP/1.0\r\nHost: plain.internal\r\n\r\n")
          await delay(1000, socket.write(letter));
        assert.match(await text(socket), /^HTTP\/1.0 200/);
      };
      const waitHalfClosed = async () => {
        const socket = connect(80, edge.addresses[0]).end(request("GET /?wait=100000"));
        assert.match(await text(socket), /^HTTP\/1.1 504 .*do not half-close the connection/s);
      };
      const leave = async (address: string, more: string) => {
        const url = `/stream?${address}${more}`;
        const socket = connect(80, address);
        socket.write(request(`GET ${url}`) + more);
        await once(socket, "data");
        socket.destroy();
        await until(`the task is rid of ${url}`, isOver(address, url), 300_000);
      };
      const left = edge.addresses.flatMap((address) => [
        leave(address, ""),
        leave(address, "GET"),
        neverRead(address, "limits", 300_000),
        neverRead(address, "plain", 550_000),
      ]);
      await Promise.all([...edge.addresses.map(read), pause(), type(), waitHalfClosed(), ...left]);
    });
  });
}
