import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { promisify } from "node:util";
import { CreelError, systemClock } from "@creel/shared";
import { RaftClient } from "@creel/shared/gen/cluster/v1/raft.ts";
import { credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import { grpcTransport } from "../src/mod.ts";
import { until } from "./cluster.ts";

describe("Raft's messages over a connection that stays open", () => {
  let server: Server;
  let address: string;
  let ends: DisposableStack;

  function member(id: number, authorize = () => {}) {
    const open = () =>
      new RaftClient(address, credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 });
    const grpc = grpcTransport({ id, address: "", clock: systemClock, open, guard: () => authorize });
    const got: Uint8Array[] = [];
    const deliver = (_: number, message: Uint8Array) => got.push(message) > 0;
    const transport = grpc.transport({ deliver, unreachable() {}, snapshotSent() {} });
    ends.defer(() => transport.close());
    return { ...grpc, transport, got };
  }

  function receiver(authorize?: () => void) {
    const made = member(2, authorize);
    server.removeService(made.service);
    server.addService(made.service, made.implementation);
    return made;
  }

  beforeEach("sends heartbeats", async () => {
    ends = new DisposableStack();
    server = ends.adopt(new Server(), (each) => each.forceShutdown());
    const port = await promisify(server.bindAsync).call(
      server,
      "127.0.0.1:0",
      ServerCredentials.createInsecure(),
    );
    address = `127.0.0.1:${port}`;
    const { transport } = member(1);
    ends.use(setInterval(() => transport.send({ id: 2, address }, Buffer.from("heartbeat"), false), 20));
  });
  afterEach(() => ends.dispose());

  it("arrive after the receiver has dropped a connection, and left the next one hanging", async () => {
    const { got } = receiver();
    const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
    let connections = 0;
    const front = createServer((socket) => {
      ends.defer(() => void socket.destroy());
      if (++connections === 1) socket.destroy();
      else if (connections > 2) injector.injectConnection(socket);
    }).listen(0, "127.0.0.1");
    ends.defer(() => void front.close());
    await once(front, "listening");
    address = `127.0.0.1:${(front.address() as AddressInfo).port}`;
    await until("a third connection", () => connections > 2);
    got.length = 0;
    await until("a message arrives", () => got.length > 0);
  });

  it("arrive after the receiver has refused a stream", async () => {
    let streams = 0;
    const { got } = receiver(() => {
      if (++streams === 1) throw new CreelError("unauthenticated");
    });
    await until("a message arrives", () => got.length > 0);
  });

  it("arrive after the receiver's Raft server was stopped and started", async () => {
    const first = receiver();
    await until("a message arrives", () => first.got.length > 0);
    first.transport.close();
    const second = receiver();
    await until("a message arrives again", () => second.got.length > 0);
  });
});
