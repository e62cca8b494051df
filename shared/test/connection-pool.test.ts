import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer, type Socket } from "node:net";
import { promisify } from "node:util";
import { Client, connectivityState, credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import { ConnectionPool, type Lease } from "../src/tls/connection-pool.ts";

describe("the pool of connections", () => {
  let ends: DisposableStack;
  beforeEach(() => {
    ends = new DisposableStack();
  });
  afterEach(() => ends.dispose());

  const ready = ({ client }: Lease) => promisify(client.waitForReady).call(client, Infinity);
  const isClosed = ({ client }: Lease) =>
    client.getChannel().getConnectivityState(false) === connectivityState.SHUTDOWN;

  async function start() {
    const grpc = ends.adopt(new Server(), (each) => each.forceShutdown());
    const injector = grpc.createConnectionInjector(ServerCredentials.createInsecure());
    const state = { hangs: false, now: 0, timers: new Set<() => void>() };
    const listener = createServer((socket: Socket) => {
      ends.defer(() => void socket.destroy());
      if (!state.hangs) injector.injectConnection(socket);
    }).listen(0, "127.0.0.1");
    ends.defer(() => void listener.close());
    await once(listener, "listening");
    const pool = new ConnectionPool({
      now: () => state.now,
      after: (_, fn) => {
        state.timers.add(fn);
        return { cancel: () => state.timers.delete(fn) };
      },
    });
    const address = `127.0.0.1:${(listener.address() as AddressInfo).port}`;
    const open = () =>
      ends.adopt(
        new Client(address, credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 }),
        (each) => each.close(),
      );
    return { state, listener, lease: () => pool.lease("peer", open) };
  }

  it("shares a working connection, and closes it when idle", async () => {
    const { state, lease } = await start();
    const first = lease();
    await ready(first);
    first.release();
    state.now += 10_000;
    const second = lease();
    assert.equal(second.client, first.client);
    assert.equal(state.timers.size, 0);
    second.release();
    for (const fire of state.timers) fire();
    assert.ok(isClosed(first));
  });

  it("does not make later callers wait for a handshake that hangs", async () => {
    const { state, listener, lease } = await start();
    state.hangs = true;
    lease().client.getChannel().getConnectivityState(true);
    await once(listener, "connection");
    Object.assign(state, { hangs: false, now: 3_000 });
    await ready(lease());
  });

  it("replaces a connection after a failure, and lets its other calls finish", async () => {
    const { lease } = await start();
    const [failed, other] = [lease(), lease()];
    failed.reset();
    failed.release();
    assert.notEqual(lease().client, other.client);
    assert.ok(!isClosed(other));
    other.release();
    assert.ok(isClosed(other));
  });
});
