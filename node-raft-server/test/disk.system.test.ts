import { strict as assert } from "node:assert";
import { execFileSync } from "node:child_process";
import { appendFileSync, mkdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { codeOf, TestCluster, type TestNode, until } from "./cluster.ts";

describe("on a full disk", () => {
  let cluster: TestCluster;
  let mounted: string | undefined;

  const small = (node: TestNode, megabytes: number) => {
    mkdirSync(node.dir, { recursive: true });
    execFileSync("mount", ["-t", "tmpfs", "-o", `size=${megabytes}m`, "tmpfs", node.dir]);
    mounted = node.dir;
    return join(node.dir, "ballast");
  };

  beforeEach(() => {
    cluster = new TestCluster();
  });
  afterEach(async () => {
    await Promise.all((cluster?.nodes ?? []).map((n) => n.stop()));
    if (mounted) execFileSync("umount", [mounted]);
    mounted = undefined;
    await cluster?.end();
  });

  it("a leader that cannot write reports it, loses the leadership, and catches up once there is space", async () => {
    const nodes = [1, 2, 3].map((id) => cluster.node(id));
    const full = nodes[0]!;
    const ballast = small(full, 16);
    writeFileSync(ballast, Buffer.alloc(8 << 20));
    for (const node of nodes) await node.bind();
    const bootstrap = nodes.map((n) => n.peer);
    await Promise.all(nodes.map((n) => n.start({ bootstrap })));
    // Proposes incompressible data until the disk is full.
    const piece = () => crypto.getRandomValues(Buffer.alloc(60_000));
    let code = "none";
    for (let i = 0; i < 500 && code !== "disk_full"; i += 1) {
      const leader = await cluster.leader();
      if (leader !== full) await leader.raft.transferLeader(1).catch(() => {});
      code = await codeOf(full.raft.propose(piece()));
    }
    assert.equal(code, "disk_full");
    assert.notEqual(full.raft.status().role, "leader");
    assert.equal(full.raft.status().diskFull, true);
    assert.equal(await codeOf(full.raft.propose(Buffer.from("x"))), "disk_full");
    const rest = nodes.filter((n) => n !== full);
    await until("another leads", () => rest.some((n) => n.raft.status().role === "leader"));
    const leader = rest.find((n) => n.raft.status().role === "leader")!;
    await leader.raft.propose(Buffer.from("goes on"));

    rmSync(ballast);
    await until("it has everything", () => full.state.at(-1) === "goes on");
    assert.deepEqual(full.state, leader.state);
    await full.stop();
    await full.start();
    await until("it has everything again", () => full.state.length === leader.state.length);
    assert.deepEqual(full.state, leader.state);
  });

  it("a leader whose disk is almost full transfers the leadership", async () => {
    const nodes = [1, 2, 3].map((id) => cluster.node(id));
    const ballast = small(nodes[0]!, 64);
    for (const node of nodes) await node.bind();
    const bootstrap = nodes.map((n) => n.peer);
    await Promise.all(nodes.map((n) => n.start({ bootstrap, minFreeBytes: 32 << 20 })));
    const first = await cluster.leader();
    if (first !== nodes[0]) await first.raft.transferLeader(1);
    writeFileSync(ballast, Buffer.alloc(40 << 20));
    await until("another leads", () => nodes.slice(1).some((n) => n.raft.status().role === "leader"));
    assert.equal(nodes[0]!.raft.status().diskFull, true);
    const next = await cluster.leader();
    await next.raft.propose(Buffer.from("goes on"));
    await until("the follower has it", () => nodes[0]!.state.length === 1);
  });

  it("a single node goes on from its reserve while another program takes all free space, also after a restart", async () => {
    const node = cluster.node(1);
    const ballast = small(node, 64);
    const fill = () => {
      for (const size of [1 << 20, 4096])
        assert.throws(() => {
          for (;;) appendFileSync(ballast, Buffer.alloc(size));
        }, /ENOSPC/);
    };
    const options = { minFreeBytes: 32 << 20, reserveBytes: 3 << 20 };
    await node.bind();
    await node.start({ bootstrap: [node.peer], ...options });
    for (const round of [1, 2]) {
      for (let i = 0; i < 50; i++) {
        fill();
        await node.raft.propose(crypto.getRandomValues(Buffer.alloc(5_000)));
      }
      await node.stop();
      fill();
      await node.start(options);
      await cluster.leader();
      await until("it has everything", () => node.state.length === 50 * round);
    }
    rmSync(ballast);
    await until("the reserve is whole", () => statSync(join(node.dir, "reserve")).size === 3 << 20);
  });

  it("a single node rejects proposals until there is space", async () => {
    const [node] = [cluster.node(1)];
    const ballast = small(node!, 64);
    await node!.bind();
    await node!.start({ bootstrap: [node!.peer], minFreeBytes: 32 << 20 });
    await node!.raft.propose(Buffer.from("1"));
    writeFileSync(ballast, Buffer.alloc(40 << 20));
    await until("it notices", () => node!.raft.status().diskFull);
    assert.equal(await codeOf(node!.raft.propose(Buffer.from("2"))), "disk_full");
    rmSync(ballast);
    await until("it notices", () => !node!.raft.status().diskFull);
    await node!.raft.propose(Buffer.from("3"));
    assert.deepEqual(node!.state, ["1", "3"]);
  });
});
