import assert from "node:assert/strict";
import { loopContext } from "../../src/orchestration/loops/loop.ts";
import { updater } from "../../src/orchestration/loops/updater/updater.ts";
import type { ChangeSet } from "../../src/state/store/mod.ts";
import { Cluster, service } from "../stacks/cluster.ts";

describe("an updater round that races with a new spec", () => {
  for (const [rounds, kind] of [
    [0, "adoptTasks"],
    [1, "setUpdateStatus"],
  ] as const)
    it(`does not apply its ${kind} to that spec`, () => {
      const sim = new Cluster();
      sim.up([service("web", "web:1")]);
      const web = () => sim.view.serviceByName("s_web")!;
      const update = (image: string, rollback = false) =>
        sim.request("updateService", {
          id: web().id,
          version: web().meta!.version,
          spec: service("web", image).spec,
          rollback,
        });
      const all = { full: true, nodes: new Map() } as unknown as ChangeSet;
      const round = () => updater(sim.view, all, loopContext(sim.now, sim.random)).actions;
      update("web:2");
      update("web:1", true);
      if (rounds > 0) sim.apply(...round());
      const stale = round();
      assert.equal(stale[0]?.kind?.$case, kind);
      update("web:3");
      sim.apply(...stale);
      assert.deepEqual([web().updateStatus, sim.images("web")], [undefined, "web:1"]);
    });
});
