import assert from "node:assert/strict";
import { createLogger } from "@creel/shared";
import type { Lineage } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { type Step, StepResult } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { newLineage, withGeneration } from "@creel/shared/lineage";
import { KeptCopyController } from "../../src/features/data/kept-copies/controller.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { HandClock } from "../support/hand-clock.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

const DAY_MS = 24 * 3_600_000;
const generation = (number: number) => ({ origin: 1, branch: "a", number, time: number });
const at = (number: number): Lineage => withGeneration(newLineage(1), generation(number));

/** A database on n1, and nodes that answer the controller's steps. */
class Cluster {
  readonly sim = new Sim();
  /** The names and ids of the copies that nodes were told to remove. */
  readonly removed: string[] = [];
  live = at(9);
  isUnchanged = true;
  readonly #clock = new HandClock();
  readonly #controller = new KeptCopyController();

  constructor() {
    const { sim } = this;
    sim.cluster();
    sim.nodes("n1");
    const mounts = [{ type: "volume", source: "data", target: "/data" }];
    sim.service(
      "db",
      aServiceSpec("db", 1, { task: aTaskSpec({ container: { image: "postgres", mounts } }) }),
    );
    sim.run(10_000);
    sim.nodes("n2");
    this.#clock.jump(sim.now);
  }

  keep(id: string, fields: Parameters<typeof KeptCopy.fromPartial>[0]): this {
    const copy = KeptCopy.fromPartial({ id, nodeId: "n2", originals: ["data"], bytes: 1, ...fields });
    this.sim.apply(write([KEPT_COPIES.put(copy)]));
    return this;
  }

  /** The volume that a promotion has left on n2. */
  leave(): this {
    this.sim.setVolumes("n2", ["data"]);
    return this.keep("left", { name: "data", reason: "left", ancestor: generation(5) });
  }

  async after(days: number): Promise<string[]> {
    this.#clock.jump(days * DAY_MS);
    const calls = { do: ({ kind }: Step) => [{ result: StepResult.fromPartial(this.#answer(kind)) }] };
    const context = {
      view: () => this.sim.view,
      propose: async (actions: Parameters<Sim["apply"]>) => void this.sim.apply(...actions),
      peers: { open: () => ({ calls, [Symbol.dispose]() {} }) },
      signal: new AbortController().signal,
      clock: this.#clock,
      logger: createLogger("silent"),
    } as unknown as ControllerContext;
    for (let i = 0; i < 5; i++) await this.#controller.run(context);
    return this.removed;
  }

  #answer(kind: Step["kind"]): Partial<StepResult> {
    if (kind?.$case === "lineage") return { lineages: { data: this.live } };
    if (kind?.$case === "keptCopy" && kind.value.action === "remove") this.removed.push(kind.value.name);
    if (kind?.$case === "standby" && kind.value.action === "prune") this.removed.push(kind.value.copy.id);
    return { measured: { bytes: 1, ancestor: this.isUnchanged ? generation(5) : undefined } };
  }
}

describe("a volume that a promotion has left behind", () => {
  it("expires after 30 days if the live data descends from it", async () => {
    const cluster = new Cluster().leave();
    assert.deepEqual(await cluster.after(29), []);
    assert.deepEqual(await cluster.after(2), ["data"]);
  });

  const shrink = { name: "data", bytes: 9e6 };
  const CASES: Record<string, (cluster: Cluster) => unknown> = {
    "the live data has been rewound": (cluster) => Object.assign(cluster, { live: at(4) }),
    "the live data is other data": (cluster) => Object.assign(cluster, { live: newLineage(2) }),
    "it has been written to": (cluster) => Object.assign(cluster, { isUnchanged: false }),
    "the live data is missing": ({ sim }) => sim.setVolumes("n1", []),
    "the live data has shrunk, even if it has regrown": async (cluster) => {
      await cluster.keep("shrunk", { reason: "shrunk", shrink, standby: { id: "shrunk" } }).after(1);
      cluster.sim.apply(write([KEPT_COPIES.remove("shrunk")]));
    },
  };
  for (const [title, change] of Object.entries(CASES))
    it(`stays if ${title}`, async () => {
      const cluster = new Cluster().leave();
      await change(cluster);
      assert.deepEqual(await cluster.after(31), []);
      assert.ok(cluster.sim.view.of(KEPT_COPIES).get("left"));
    });

  it("never expires if an earlier release has kept it", async () => {
    const cluster = new Cluster();
    cluster.sim.setVolumes("n2", ["data.replaced-20260101-000000"]);
    const { status, description = assert.fail() } = cluster.sim.view.requireNode("n2");
    cluster.sim.setNode("n2", status, { ...description, featureLevel: 6 });
    assert.deepEqual(await cluster.after(0).then(() => cluster.after(400)), []);
    assert.partialDeepStrictEqual(cluster.sim.view.list(KEPT_COPIES), [
      { reason: "replaced", originals: ["data"] },
    ]);
  });
});

describe("kept standby copies", () => {
  function withSizes(reason: KeptCopy["reason"], sizes: number[]): Cluster {
    const cluster = new Cluster();
    for (const [time, bytes] of sizes.entries()) {
      const shrink = reason !== "newer" ? { name: "data", bytes } : undefined;
      cluster.keep(`c${time}`, { reason, time, shrink, standby: { id: `c${time}` } });
    }
    return cluster;
  }

  for (const reason of ["emptied", "shrunk"] as const)
    it(`of ${reason} data are reduced to the largest and the latest`, async () => {
      assert.deepEqual(await withSizes(reason, [5, 90, 7, 3]).after(0), ["c0", "c2"]);
    });

  it("with writes that the data lacks are never removed", async () => {
    assert.deepEqual(await withSizes("newer", [5, 90, 7, 3]).after(400), []);
  });
});
