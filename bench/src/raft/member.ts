// A manager's Raft server in its own process, as in creeld: a log on disk, gRPC to the others, and a state in memory.
import { systemClock } from "@creel/shared";
import { RaftClient } from "@creel/shared/gen/cluster/v1/raft.ts";
import { credentials, Server, ServerCredentials } from "@grpc/grpc-js";
import { grpcTransport, openRaft, type Peer } from "node-raft-server";
import { servePut } from "./put.ts";

/** etcd's default, so that both take snapshots equally often. */
const SNAPSHOT_EVERY = 100_000;

const [dir, own, members, clientPort] = process.argv.slice(2);
const id = Number(own);
const peers = JSON.parse(members!) as Peer[];
const { address } = peers.find((peer) => peer.id === id)!;

const grpc = grpcTransport({
  id,
  address,
  clock: systemClock,
  open: (peer) =>
    new RaftClient(peer.address, credentials.createInsecure(), { "grpc.use_local_subchannel_pool": 1 }),
});
const raft = await openRaft({
  dir: dir!,
  id,
  bootstrap: peers,
  clock: systemClock,
  transport: grpc.transport,
});

const state = new Map<string, Uint8Array>();
async function apply(): Promise<void> {
  for await (const piece of raft.committed) {
    if (piece.kind !== "entry") continue;
    const keyLength = piece.data[1]!;
    state.set(Buffer.from(piece.data.subarray(2, 2 + keyLength)).toString("latin1"), piece.data);
    if (piece.index % SNAPSHOT_EVERY !== 0) continue;
    // Not awaited: it resolves only after this loop has continued.
    raft
      .snapshot(piece.index, Buffer.concat([...state.values()]))
      .catch((error: Error) => console.error(error.message));
  }
}
void apply();

const server = new Server({ "grpc.max_receive_message_length": 64 << 20 });
server.addService(grpc.service, grpc.implementation);
await new Promise<void>((resolve, reject) =>
  server.bindAsync(address, ServerCredentials.createInsecure(), (error) =>
    error ? reject(error) : resolve(),
  ),
);
servePut((entry) => raft.propose(entry)).listen(Number(clientPort), "127.0.0.1");

const reportLeader = () => process.send?.({ leader: raft.status().leader });
raft.onStatus(reportLeader);
reportLeader();
/** Proposals from the leader's own process, as creeld makes them. */
process.on("message", async ({ inFlight, seconds }: { inFlight: number; seconds: number }) => {
  const entry = Buffer.concat([Buffer.from("\n\u0003own"), Buffer.alloc(1024, 7)]);
  const [from, to] = [performance.now() + 1000, performance.now() + 1000 + seconds * 1000];
  let committed = 0;
  const proposeInLoop = async () => {
    for (let now = performance.now(); now < to; now = performance.now()) {
      await raft.propose(entry);
      if (performance.now() >= from) committed++;
    }
  };
  try {
    await Promise.all(Array.from({ length: inFlight }, proposeInLoop));
    process.send?.({ perSecond: committed / seconds });
  } catch (error) {
    process.send?.({ failed: (error as Error).message });
  }
});
process.on("disconnect", () => process.exit(0));
