import assert from "node:assert/strict";
import { setImmediate as nextTurn } from "node:timers/promises";
import type { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { KEPT_COPIES, STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { newLineage } from "@creel/shared/lineage";
import type { ManagerContext } from "../../src/feature.ts";
import { StandbyController } from "../../src/features/data/standby/controller.ts";
import { confirmDeletion, type Disposal, disposalOf } from "../../src/features/data/standby/disposal.ts";
import { standbyGroups } from "../../src/features/data/standby/groups.ts";
import { DataCluster, generation, lineageAt } from "../support/data-cluster.ts";

const STANDBY = { "creel.standby": "1m" };
const disposal = ({ view }: DataCluster, copy: StandbyCopy): Disposal =>
  disposalOf(view, copy, standbyGroups(view));
/** The copy is of a volume `data` that n1 had before the present one. */
const FORMER = { sources: [{ name: "data", createdAt: 1, lineage: generation(5) }] };

describe("a standby copy of a service that asks for one", () => {
  let cluster: DataCluster;
  beforeEach(() => {
    cluster = new DataCluster(["data", "logs"], STANDBY);
    cluster.run("other", "n3", ["files"], STANDBY);
  });
  const copy = (id: string, time: number, fields: object = {}, names = ["data", "logs"]) =>
    cluster.standby(names, { id, time, ...fields });

  it("stays until its successor on another node is complete", () => {
    const [old, begun] = [copy("old", 1), copy("new", 2, { nodeId: "n3", generation: "" })];
    assert.deepEqual([disposal(cluster, old), disposal(cluster, begun)], ["keep", "keep"]);
    const complete = copy("new", 2, { nodeId: "n3" });
    assert.deepEqual([disposal(cluster, old), disposal(cluster, complete)], ["delete", "keep"]);
  });

  it("stays if its successor's node is removed", () => {
    const [old] = [copy("old", 1), copy("new", 2, { nodeId: "gone" })];
    assert.equal(disposal(cluster, old), "keep");
  });

  it("is not superseded by an older copy", () => {
    const [newest, older] = [copy("newest", 3), copy("older", 1), copy("begun", 0, { generation: "" })];
    assert.deepEqual([disposal(cluster, newest), disposal(cluster, older)], ["keep", "delete"]);
  });

  it("stays while it is the newest of any of its volumes", () => {
    const [both, partial] = [
      copy("both", 1),
      copy("partial", 2, {}, ["data"]),
      copy("begun", 0, { generation: "" }),
    ];
    assert.deepEqual([disposal(cluster, both), disposal(cluster, partial)], ["keep", "keep"]);
  });

  it("is deleted if it is incomplete and no longer refreshed, or its node was removed", () => {
    const incomplete = [
      ["data", "gone"],
      ["data", "logs", "gone"],
    ].map((names, i) => copy(`${i}`, 1, { generation: "" }, names));
    for (const each of [...incomplete, copy("removed", 1, { ...FORMER, nodeId: "gone" })])
      assert.equal(disposal(cluster, each), "delete", each.id);
  });
});

describe("a standby copy that no service asks for", () => {
  let cluster: DataCluster;
  beforeEach(() => {
    cluster = new DataCluster(["data", "logs"]);
    cluster.run("other", "n3", ["files"], STANDBY);
  });

  it("is deleted while its source is there", () =>
    assert.equal(disposal(cluster, cluster.standby()), "delete"));

  const LAST: Record<string, () => void> = {
    "its source's node is down": () => cluster.sim.kill("n1"),
    "one of its sources is missing": () => cluster.sim.setVolumes("n1", ["data"]),
    "one of its sources is being restored": () => cluster.beginRestore("logs"),
  };
  for (const [title, change] of Object.entries(LAST))
    it(`stays while ${title}`, () => {
      const copy = cluster.standby(["data", "logs"]);
      change();
      assert.equal(disposal(cluster, copy), "keep");
    });

  it("is deleted with its volume, but only a node that is up can show that the volume is gone", () => {
    const copy = cluster.standby(["removed"]);
    assert.equal(disposal(cluster, copy), "delete");
    cluster.sim.kill("n1");
    assert.equal(disposal(cluster, copy), "set-aside");
  });

  const installed = (reached: number, name = "data") => ({ name, toCreatedAt: 1, points: { reached } });
  const OPERATIONS: [title: string, fields: Parameters<DataCluster["operation"]>[0], expected: Disposal][] = [
    ["has moved", { kind: "move", phaseSince: 5_500 }, "delete"],
    [
      "was restored with all of the copy's writes",
      { volumes: [installed(0, "logs"), installed(5_500)] },
      "delete",
    ],
    ["was restored from an older backup", { volumes: [installed(5_499)] }, "set-aside"],
    ["was restored to an unknown time", {}, "set-aside"],
    ["had moved before the copy was made", { kind: "move", phaseSince: 5_499 }, "set-aside"],
    ["has moved from another node", { kind: "move", fromNodeId: "n3" }, "set-aside"],
    ["has failed to move", { kind: "move", volumes: [{ name: "data" }] }, "set-aside"],
    ["was replaced while another one moved", { kind: "move", volumes: [installed(0, "logs")] }, "set-aside"],
  ];
  for (const [title, fields, expected] of OPERATIONS)
    it(`is ${expected === "delete" ? "deleted" : "set aside"} if its volume ${title}`, () => {
      cluster.operation({ kind: "backup", volumes: [] });
      cluster.operation(fields);
      assert.equal(disposal(cluster, cluster.standby([], FORMER)), expected);
    });

  it("follows the most careful choice among its volumes", () => {
    const sources = [...FORMER.sources, ...cluster.copyOf(["logs"]).sources];
    const copy = cluster.standby([], { sources });
    assert.equal(disposal(cluster, copy), "set-aside");
    cluster.sim.kill("n1");
    assert.equal(disposal(cluster, copy), "keep");
  });

  const DIRECTORIES: [title: string, nodeId: string, mounts: string[], expected: Disposal][] = [
    ["its node has too, and that is only read", "n2", ["/srv/conf:ro"], "delete"],
    ["is written on its node", "n2", ["/srv/a:ro", "/srv/conf"], "set-aside"],
    ["only a third node has", "n3", ["/srv/conf:ro"], "set-aside"],
  ];
  for (const [title, nodeId, mounts, expected] of DIRECTORIES)
    it(`is ${expected === "delete" ? "not " : ""}needed for a directory that ${title}`, () => {
      cluster.run("app", nodeId, mounts);
      assert.equal(disposal(cluster, cluster.standby(["data", "/srv/conf"])), expected);
      assert.equal(disposal(cluster, cluster.standby(["/srv/conf"])), "set-aside");
      cluster.sim.kill(nodeId);
      assert.equal(disposal(cluster, cluster.standby(["data", "/srv/conf"])), "set-aside");
    });
});

describe("the deletion of a standby copy", () => {
  let cluster: DataCluster;
  beforeEach(() => {
    cluster = new DataCluster();
  });
  const records = () => [
    ...cluster.view.list(STANDBY_COPIES).map(() => "standby"),
    ...cluster.view.list(KEPT_COPIES).map(({ reason }) => reason),
  ];
  async function outcome(copy: StandbyCopy): Promise<unknown[]> {
    return [await confirmDeletion(cluster.context, copy), ...records()];
  }

  it("goes ahead if the data in use descends from it", async () =>
    assert.deepEqual(await outcome(cluster.standby([], FORMER)), [true, "standby"]));

  for (const [title, lineage] of Object.entries({ rewound: lineageAt(4), replaced: newLineage(2) }))
    it(`keeps it instead if the moved data has been ${title}`, async () => {
      cluster.lineage = lineage;
      assert.deepEqual(await outcome(cluster.standby([], FORMER)), [false, "newer"]);
    });

  for (const [reason, startedEmpty] of Object.entries({ shrunk: false, emptied: true }))
    it(`keeps it instead if the data in use has ${reason} since`, async () => {
      cluster.onStep = (step, nodeId) => {
        if (nodeId === "n2") return { numbers: { data: 9e6 } };
        const bytes = step.$case === "standby" ? step.value.sizes.data : undefined;
        return { shrink: { name: "data", bytes, startedEmpty } };
      };
      assert.deepEqual(await outcome(cluster.standby([], FORMER)), [false, reason]);
      assert.equal(cluster.view.list(KEPT_COPIES)[0]?.shrink?.bytes, 9e6);
    });

  it("waits while the data is unavailable", async () => {
    cluster.sim.kill("n1");
    assert.deepEqual([await outcome(cluster.standby([], FORMER)), cluster.steps], [[false, "standby"], []]);
  });

  it("needs one descendant among the nodes that have the directory, and waits for all of them", async () => {
    for (const node of ["n1", "n3"]) cluster.run(`on-${node}`, node, ["/srv/files"]);
    const copy = cluster.standby(["/srv/files"], { sourceNodeId: "gone" });
    cluster.lineage = newLineage(2);
    cluster.onStep = (_, nodeId) =>
      nodeId === "n1" ? { lineages: { "/srv/files": lineageAt(9) } } : undefined;
    assert.deepEqual(await outcome(copy), [true, "standby"]);
    cluster.sim.kill("n1");
    assert.deepEqual(await outcome(copy), [false, "standby"]);
  });

  it("does nothing to a copy that was refreshed meanwhile", async () => {
    cluster.onStep = () => void cluster.standby([], { ...FORMER, generation: "g6" });
    for (const lineage of [lineageAt(9), lineageAt(4)]) {
      cluster.lineage = lineage;
      assert.deepEqual(await outcome(cluster.standby([], FORMER)), [false, "standby"]);
    }
  });

  it("needs no comparison if the copy has no data or lineage, or nothing writes to the volume", async () => {
    cluster.lineage = newLineage(2);
    cluster.run("reader", "n3", ["assets:ro"]);
    const copies = [
      { generation: "" },
      { nodeId: "gone" },
      { sources: [{ name: "data" }] },
      cluster.copyOf(["assets"]),
    ];
    for (const fields of copies)
      assert.deepEqual(await outcome(cluster.standby(["data"], fields)), [true, "standby"]);
  });

  describe("by the leader", () => {
    async function dispose(): Promise<string[]> {
      await new StandbyController({ server: { add() {} } } as unknown as ManagerContext).run(cluster.context);
      await nextTurn();
      return [...cluster.steps, ...records()];
    }

    it("empties the record before the node deletes the data", async () => {
      cluster.standby();
      const generations: unknown[] = [];
      cluster.onStep = () => void generations.push(cluster.view.list(STANDBY_COPIES)[0]?.generation);
      assert.deepEqual(await dispose(), [
        "n1 lineage",
        "n2 standby measure",
        "n1 standby compare",
        "n2 standby prune",
      ]);
      assert.deepEqual(generations, ["g5", "g5", "g5", ""]);
    });

    it("deletes nothing that the data does not descend from", async () => {
      cluster.standby();
      cluster.lineage = lineageAt(4);
      assert.deepEqual(await dispose(), ["n1 lineage", "newer"]);
    });

    it("deletes nothing that must stay, although the data descends from it", async () => {
      cluster.standby();
      cluster.beginRestore();
      assert.deepEqual(await dispose(), ["standby"]);
    });

    it("first has the node save a copy that is set aside", async () => {
      cluster.standby([], FORMER);
      assert.deepEqual(await dispose(), ["n2 standby set-aside", "n2 standby prune"]);
    });

    it("deletes nothing if that fails", async () => {
      cluster.standby([], FORMER);
      cluster.onStep = () => assert.fail("the disk is full");
      assert.deepEqual(await dispose(), ["n2 standby set-aside", "standby"]);
    });

    it("waits for a node that is down, and forgets the copy of a removed one", async () => {
      cluster.standby();
      cluster.sim.kill("n2");
      assert.deepEqual(await dispose(), ["standby"]);
      cluster.removeNode("n2");
      assert.deepEqual(await dispose(), []);
    });
  });
});
