import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer as httpServer } from "node:http";
import { createServer as http2Server } from "node:http2";
import { type AddressInfo, createServer, type Server } from "node:net";
import { Check, Outcome } from "@creel/shared/gen/cluster/v1/probation.ts";
import { sendHttpProbe } from "../src/proxy/http-probe.ts";

describe("HTTP probes of a task", () => {
  const servers: Server[] = [];
  after(() => {
    for (const server of servers) server.close();
  });
  async function listen(server: Server): Promise<number> {
    servers.push(server.listen(0, "127.0.0.1"));
    await once(server, "listening");
    return (server.address() as AddressInfo).port;
  }
  const askAt = (port: number, more: Partial<Check> = {}, timeoutMs = 10_000) =>
    sendHttpProbe(
      "127.0.0.1",
      Check.fromPartial({ port, host: "shop.example", path: "/a", isRoute: true, ...more }),
      timeoutMs,
    );

  it("look like the proxy's requests", async () => {
    const port = await listen(
      httpServer(({ url, headers }, response) => {
        const isRight =
          url === "/a" && headers.host === "shop.example" && headers["x-forwarded-proto"] === "https";
        response.writeHead(isRight ? 204 : 400).end();
      }),
    );
    assert.deepEqual(await askAt(port, { https: true }), { outcome: Outcome.OUTCOME_ANSWERED, status: 204 });
  });

  it("get a response from an HTTP/2-only server, such as a gRPC server", async () => {
    const port = await listen(http2Server((_, response) => response.writeHead(415).end()));
    assert.equal((await askAt(port)).status, 415);
    assert.equal((await askAt(port, { h2c: true })).status, 415);
  });

  for (const h2c of [false, true])
    it(`find the scripts and styles that a browser would load, by HTTP/${h2c ? 2 : 1}`, async () => {
      const html = `\ufeff<!DOCTYPE html><BASE href=/shop/><link rel="icon" href="no.png"><LINK REL='stylesheet' href='a.css?x=1&amp;y=2'/>
        <!-- <script src=no.js></script> --><script>write("<script src=no.js>")</script><script nomodule src=no.js></script>
        <noscript><link rel=stylesheet href=no.css></noscript><script type=text/plain src=no.js></script><script src=""></script>
        ${"<b>".repeat(100_000)}<script type=module src=" /ä.js "></script>`;
      const server = (h2c ? http2Server() : httpServer()) as Server;
      server.on("request", (_, response) =>
        response.writeHead(200, { "content-type": "text/html", "set-cookie": "a=1; Path=/" }).end(html),
      );
      const { content } = await askAt(await listen(server), { loads: "page", h2c });
      assert.deepEqual(
        { ...content, ms: 0 },
        {
          assets: ["a.css?x=1&y=2", "/ä.js"],
          base: "/shop/",
          cookies: ["a=1"],
          isDocument: true,
          location: "",
          ms: 0,
        },
      );
    });

  it("distinguish a closed port, a timeout and a non-HTTP protocol", async () => {
    const silent = await listen(createServer((socket) => socket.resume().on("error", () => {})));
    assert.equal((await askAt(silent, {}, 500)).outcome, Outcome.OUTCOME_TIMEOUT);
    assert.equal((await askAt(silent, { path: "" })).outcome, Outcome.OUTCOME_ANSWERED);
    const other = await listen(
      createServer((socket) =>
        socket
          .resume()
          .on("error", () => {})
          .end("-ERR\r\n"),
      ),
    );
    assert.equal((await askAt(other)).outcome, Outcome.OUTCOME_CLOSED);
    const server = createServer();
    const closed = await listen(server);
    await once(server.close(), "close");
    assert.equal((await askAt(closed)).outcome, Outcome.OUTCOME_REFUSED);
  });
});
