import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { STACK_VALUES, stackValue } from "@creel/shared/kinds/deployment";
import { TestCluster, until } from "../harness/cluster.ts";
import { replicated } from "../harness/specs.ts";

describe("an acknowledged change", () => {
  let cluster: TestCluster | undefined;

  afterEach(async () => {
    await cluster?.stop();
    cluster = undefined;
  });

  const create = async (name: string) => {
    const { manager } = await cluster!.leader();
    const value = { spec: replicated(name, 1) };
    return (await manager.control({ kind: { $case: "createService", value } })).id;
  };

  it("survives a restart of all managers", async () => {
    cluster = await TestCluster.start(3);
    await create("kept");
    const nodes = [...cluster.nodes];
    await Promise.all(nodes.map((node) => node.stop()));
    await Promise.all(nodes.map((node) => node.start()));
    for (const node of nodes) {
      const view = await node.view();
      assert.equal(view.serviceByName("kept")?.spec?.name, "kept");
      assert.equal(view.nodes().length, 3);
    }
    await create("after");
  });

  it("reaches a manager by snapshot if the log no longer has it", async () => {
    cluster = await TestCluster.start(3, { snapshotInterval: 20 });
    const [follower] = cluster.followers();
    await follower!.stop();
    for (let i = 0; i < 60; i++) await create(`s${i}`);
    await follower!.start();
    const view = await follower!.view();
    assert.equal(view.services().length, 60);
    await create("more");
    await until("the last change to arrive", () => follower!.manager.view().services().length === 61);
  });

  for (const [way, snapshotInterval] of Object.entries({ log: 10_000, snapshot: 20 }))
    it(`reaches a manager by ${way} from a leader that joined while it was down`, async () => {
      cluster = await TestCluster.start(3, { snapshotInterval });
      const [absent] = cluster.followers();
      await absent!.stop();
      for (const old of cluster.nodes.filter((node) => node.running)) {
        await cluster.addManager();
        await old.manager.leave();
        await old.stop();
      }
      for (let i = 0; i < 40; i++) await create(`s${i}`);
      await absent!.start();
      assert.equal((await absent!.view()).services().length, 40);
    });

  it("can be read on a manager that started without a majority, once there is one", async () => {
    cluster = await TestCluster.start(3);
    await create("kept");
    const [first, second, third] = cluster.nodes;
    await Promise.all(cluster.nodes.map((node) => node.stop()));
    await first!.start();
    assert.equal(first!.manager.leading, false);
    assert.equal(first!.manager.leaderAddr(), "");
    await Promise.all([second!.start(), third!.start()]);
    const view = await first!.view();
    assert.ok(view.serviceByName("kept"));
  });

  it("survives the log compaction that a few large entries trigger [long]", async () => {
    cluster = await TestCluster.start(1);
    const node = await cluster.leader();
    const value = stackValue("shop", randomBytes(1 << 20));
    const store = () => node.manager.control({ kind: { $case: "storeStackValue", value } });
    const logBytes = (): number =>
      readdirSync(node.dir, { recursive: true, encoding: "utf8" })
        .filter((path) => /\.(raftlog|rewrite)$/.test(path))
        .reduce(
          (sum, path) => sum + (statSync(join(node.dir, path), { throwIfNoEntry: false })?.size ?? 0),
          0,
        );
    for (let i = 0; i < 40; i++) await store();
    let entries = 0;
    await until("the log is compacted", async () => {
      // a snapshot that was due while another was written begins with the next entry
      await create(`s${entries++}`);
      return logBytes() < 32 << 20;
    });
    await node.stop();
    await node.start();
    assert.ok((await node.view()).of(STACK_VALUES).get(value.id)?.data.equals(value.data));
  });
});
