import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { type AddressInfo, connect, createServer } from "node:net";
import { buffer } from "node:stream/consumers";
import { slowLink } from "../src/slow-link.ts";

describe("a slow link", () => {
  it("delivers everything in order, and no sooner than its latency and bandwidth allow", async () => {
    const echo = createServer({ allowHalfOpen: true }, (socket) => socket.pipe(socket));
    await once(echo.listen(0, "127.0.0.1"), "listening");
    const { port } = echo.address() as AddressInfo;
    const link = await slowLink({ roundTripMs: 100, bitsPerSecond: 80e6 }, { host: "127.0.0.1", port });
    try {
      const data = randomBytes(3e6);
      const started = performance.now();
      assert.ok(data.equals(await buffer(connect(link.port, "127.0.0.1").end(data))));
      assert.ok(performance.now() - started >= 100 + 300);
      assert.equal(link.uploaded(), data.length);
    } finally {
      link.close();
      echo.close();
    }
  });
});
