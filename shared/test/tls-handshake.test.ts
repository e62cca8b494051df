import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { mock } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Client } from "@grpc/grpc-js";
import { systemClock } from "../src/time/clock.ts";
import { mutualTlsCredentials, SERVER_NAME } from "../src/tls/credentials.ts";
import { hasFailed, type Identity, LiveIdentity } from "../src/tls/mod.ts";

describe("a TLS handshake with a frozen node", function () {
  this.timeout(30_000);
  afterEach(() => mock.restoreAll());

  it("fails the channel at its timeout, so that the client can be replaced", async () => {
    const { after } = systemClock;
    mock.method(systemClock, "after", (ms: number, fn: () => void) => after(ms / 200, fn));
    const silent = createServer((socket) => socket.on("error", () => {}).resume());
    await once(silent.listen(0, "127.0.0.1"), "listening");
    const client = new Client(
      `127.0.0.1:${(silent.address() as AddressInfo).port}`,
      mutualTlsCredentials(new LiveIdentity({} as Identity)),
      { "grpc.ssl_target_name_override": SERVER_NAME, "grpc.enable_http_proxy": 0 },
    );
    try {
      client.getChannel().getConnectivityState(true);
      const [socket] = await once(silent, "connection");
      await new Promise((resolve) => socket.on("close", resolve));
      await delay(50);
      assert.ok(hasFailed(client));
    } finally {
      client.close();
      silent.close();
    }
  });
});
