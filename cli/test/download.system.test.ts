import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { gzipSync } from "node:zlib";
import { readSource } from "../src/machines/download.ts";

describe("a download", () => {
  const archive = gzipSync("content");
  const server = createServer(({ url = "", headers }, response) => {
    // Proxy requests contain the absolute URL.
    const path = url.replace("http://release.invalid", "");
    if (path === "/moved") response.writeHead(302, { location: "a.tgz" }).end();
    else if (path === "/endless") response.writeHead(302, { location: path }).end();
    else if (path === "/cut")
      response.writeHead(200, { "content-length": 9 }).write("half", () => response.destroy());
    else if (headers.authorization !== `Basic ${btoa("ann:p@ss")}`) response.writeHead(401).end();
    else response.writeHead(200, { "content-encoding": "gzip" }).end(archive);
  });
  const proxy = process.env.http_proxy;
  let address: string;
  before(async () => {
    await once(server.listen(0, "127.0.0.1"), "listening");
    address = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  });
  after(() => {
    server.close().closeAllConnections();
    if (proxy === undefined) delete process.env.http_proxy;
    else process.env.http_proxy = proxy;
  });

  for (const way of ["directly", "through a proxy"])
    it(`gets the exact bytes ${way}, with a password that errors do not reveal`, async () => {
      process.env.http_proxy = way === "directly" ? "" : `http://${address}`;
      const host = way === "directly" ? address : "release.invalid";
      const read = (path: string, password = "p%40ss", limit = 1000) =>
        readSource("it", `http://ann:${password}@${host}${path}`, limit);
      assert.deepEqual(await read("/moved"), archive);
      await assert.rejects(read("/a.tgz", "wrong"), /cannot read it http:..[^@]*\/a.tgz: .*401/);
      await assert.rejects(read("/cut"), /cannot read it/);
      await assert.rejects(read("/endless"), /cannot read it/);
      await assert.rejects(read("/a.tgz", "p%40ss", 3), /it is larger than/);
    });
});
