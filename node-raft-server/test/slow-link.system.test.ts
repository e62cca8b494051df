import { strict as assert } from "node:assert";
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server } from "node:net";
import { pipeline } from "node:stream/promises";
import { setTimeout as delay } from "node:timers/promises";
import { TestCluster, type TestNode, until } from "./cluster.ts";

const BYTES_PER_MS = 1_000;

describe("a new member behind a slow link", () => {
  let cluster: TestCluster;
  let link: Server;
  let carried: number;

  beforeEach(() => {
    cluster = new TestCluster();
    carried = 0;
  });
  afterEach(async () => {
    await cluster.end();
    link.close();
  });

  async function* slowly(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
    for await (const chunk of chunks) {
      await delay(chunk.length / BYTES_PER_MS);
      carried += chunk.length;
      yield chunk;
    }
  }

  async function addLearner(leader: TestNode): Promise<TestNode> {
    const node = cluster.node(2);
    await node.bind();
    const port = Number(node.peer.address.split(":")[1]);
    link = createServer((from) => {
      const to = connect(port, "127.0.0.1");
      // either side ends with a reset
      void Promise.allSettled([pipeline(from, slowly, to), pipeline(to, from)]);
    });
    await once(link.listen(0, "127.0.0.1"), "listening");
    node.peer = { id: 2, address: `127.0.0.1:${(link.address() as AddressInfo).port}` };
    await node.start({ join: [leader.peer] });
    await leader.raft.addLearner(node.peer);
    return node;
  }

  it("votes only once it has the log, however few entries that are", async () => {
    await cluster.bootstrap(1);
    const leader = await cluster.leader();
    for (let i = 0; i < 10; i++) await leader.raft.propose(Buffer.alloc(250_000, "x"));
    await addLearner(leader);
    await leader.raft.promote(2);
    assert.ok(carried >= 2_500_000, `it was promoted after ${carried} bytes`);
    await leader.raft.propose(Buffer.from("with two votes"));
  });

  it("gets a snapshot once, although that takes hundreds of election timeouts", async () => {
    await cluster.bootstrap(1, { tickMs: 2, electionTicks: 5, logTail: 0 });
    const leader = await cluster.leader();
    const index = await leader.raft.propose(Buffer.alloc(2_500_000, "x"));
    await leader.raft.snapshot(index, leader.bytes());
    const learner = await addLearner(leader);
    await until("it sees progress", () => learner.raft.received() > 0);
    assert.deepEqual(learner.state, []);
    await until("it has the snapshot", () => learner.state.length === 1);
    assert.equal(leader.snapshotsSent, 1);
  });
});
