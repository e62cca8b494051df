import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import type { Lab } from "../../tools/src/lab/lab.ts";
import { root } from "../../tools/src/root.ts";
import { createWriter, failoverReady, writesOn } from "../src/database/failover-writer.ts";
import { nodeState, processIds } from "../src/faults/faults.ts";
import { suspend } from "../src/faults/partial-faults.ts";
import { startLab } from "../src/lab/temporary-lab.ts";
import { until } from "../src/wait.ts";
import { install, PREVIOUS_RELEASE, useRelease } from "./releases.ts";

const NODES = ["node1", "node2", "node3"];
const WAIT_MS = 400_000;

describe("automatic failover during an upgrade from the previous release", function () {
  const previous = useRelease(PREVIOUS_RELEASE);
  this.timeout(1_800_000);
  let lab: Lab;
  let remove: () => Promise<void>;
  let home: string;
  let others: string[];
  const writers = () => NODES.filter((node) => lab.exec(node, ["pgrep", "-f", "[w]hile true"]).code === 0);
  async function upgrade(nodes: string[]): Promise<void> {
    const before = await processIds(lab, home);
    for (const node of nodes) await install(lab, node, root, "creeld", "engine");
    await failoverReady(lab, home);
    // wait for the upgrade's extended lease term to end, and for a copy between the two releases
    await delay(25_000);
    assert.deepEqual(await processIds(lab, home), before);
  }

  beforeEach(async () => {
    ({ lab, remove } = await startLab({
      nodes: 3,
      managers: 3,
      diskMegabytes: 2_000,
      installation: previous,
    }));
    await createWriter(lab);
    home = await until("the writer", async () => writers()[0]);
    others = NODES.filter((node) => node !== home);
  });
  afterEach(() => remove());

  for (const isSourceUpgraded of [true, false])
    it(`fails over ${isSourceUpgraded ? "from this release to the previous release" : "from the previous release to this release"}`, async () => {
      await upgrade(isSourceUpgraded ? [home] : others);
      const cutAt = Date.now() / 1000;
      lab.cut(home);
      const next = await until(
        "the new writer",
        async () => writers().find((node) => node !== home),
        WAIT_MS,
        500,
      );
      assert.deepEqual(writers(), [next]);
      const copied = writesOn(lab, home).filter((second) => second < cutAt - 20);
      assert.deepEqual(writesOn(lab, next).slice(0, copied.length), copied);

      lab.heal(home);
      await nodeState(lab, next, home, "ready", WAIT_MS);
      await failoverReady(lab, next);
      assert.deepEqual(writers(), [next]);
    });

  it("keeps a container of the previous release running while the new creeld and engine hang", async () => {
    await upgrade(NODES);
    const before = await processIds(lab, home);
    const repairs = [suspend(lab, home, "creeld"), suspend(lab, home, "engine")];
    await delay(70_000);
    for (const repair of repairs) await repair();
    await failoverReady(lab, home);
    assert.deepEqual(await processIds(lab, home), before);
  });
});
