import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:http2";
import { type AddressInfo, createServer } from "node:net";
import { Server, ServerCredentials } from "@grpc/grpc-js";
import { setReceiveWindow, WINDOW_BYTES } from "../src/tls/flow-control.ts";

describe("a node's gRPC server", () => {
  it("announces its flow-control window for streams and for the connection", async () => {
    const server = new Server();
    const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
    setReceiveWindow(server);
    const listener = createServer((socket) => injector.injectConnection(socket));
    await once(listener.listen(0, "127.0.0.1"), "listening");
    const client = connect(`http://127.0.0.1:${(listener.address() as AddressInfo).port}`);
    try {
      await once(client, "remoteSettings");
      await new Promise((resolve) => client.ping(resolve));
      assert.equal(client.remoteSettings.initialWindowSize, WINDOW_BYTES);
      assert.equal(client.state.remoteWindowSize, WINDOW_BYTES);
    } finally {
      client.destroy();
      server.forceShutdown();
      listener.close();
    }
  });
});
