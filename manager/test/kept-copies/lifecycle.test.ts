// docs/data/kept-copies.md: how copies are found, when they expire, and when a command may remove one.
import assert from "node:assert/strict";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { VolumeFacts } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { KeptCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { Phase } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { KEPT_COPIES, STANDBY_COPIES } from "@creel/shared/kinds/standby";
import { KeptCopyController } from "../../src/features/data/kept-copies/controller.ts";
import { keptCopies } from "../../src/features/data/kept-copies/feature.ts";
import { keptCopyId } from "../../src/state/locations/mod.ts";
import { DataCluster, type Fields, generation } from "../support/data-cluster.ts";
import { aNode, putNode } from "../support/specs.ts";

const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;
const REPLACED = "data.replaced-20270101-000000";

describe("kept copies", () => {
  let cluster: DataCluster;
  let controller: KeptCopyController;
  beforeEach(() => {
    [cluster, controller] = [new DataCluster(), new KeptCopyController()];
    // The copies have had no writes since generation 5, and n2 has all standby copies that are recorded.
    cluster.onStep = (_, nodeId) => ({
      measured: { bytes: 7, ancestor: generation(5) },
      held: nodeId === "n2" ? copies().flatMap(({ standby }) => standby ?? []) : [],
    });
  });
  const copies = () => cluster.view.list(KEPT_COPIES);
  const ids = () =>
    copies()
      .map(({ id }) => id)
      .sort();
  const removals = () => cluster.steps.filter((step) => /remove|prune/.test(step));
  /** Returns when the controller wants to run next. */
  async function after(ms: number): Promise<number | undefined> {
    cluster.wait(ms);
    for (let i = 0; i < 3; i++) await controller.run(cluster.context);
    const { index } = cluster.view;
    const next = await controller.run(cluster.context);
    assert.equal(cluster.view.index, index, "the controller does not come to rest");
    return next && next - cluster.clock.now();
  }
  /** The volume that a promotion has left on n2. */
  function leave(fields: Fields<typeof KeptCopy> = {}): void {
    cluster.sim.setVolumes("n2", ["data"]);
    cluster.keep("left", { name: "data", reason: "left", ancestor: generation(5), ...fields });
  }

  describe("are found", () => {
    async function found(): Promise<string[]> {
      await after(0);
      return copies().map(
        ({ nodeId, name, reason, ancestor }) => `${nodeId} ${name} ${reason}${ancestor ? " expires" : ""}`,
      );
    }
    /** The data has come to n1 from n2, which still has its volume. */
    function moved(fields: Parameters<DataCluster["operation"]>[0] = {}): void {
      cluster.sim.setVolumes("n2", ["data"]);
      cluster.wait(5_000);
      cluster.operation({ kind: "move", fromNodeId: "n2", toNodeId: "n1", ...fields });
    }

    /** n2 has these volumes, with the label of a former copy of `data`. */
    function setAside(...names: string[]): void {
      cluster.sim.setVolumes("n2", names);
      const { status, description = assert.fail() } = cluster.view.requireNode("n2");
      const setAside = Object.fromEntries(names.map((name) => [name, "data"]));
      cluster.sim.setNode("n2", status, {
        ...description,
        volumeFacts: VolumeFacts.fromPartial({ setAside }),
      });
    }

    it("not by their names", async () => {
      cluster.sim.setVolumes("n2", [REPLACED, "data.standby-0123456789ab"]);
      assert.deepEqual(await found(), []);
    });

    it("by their labels, and never expire", async () => {
      setAside(REPLACED, "data.standby-0123456789ab");
      assert.deepEqual(await found(), [`n2 ${REPLACED} replaced`, "n2 data.standby-0123456789ab abandoned"]);
      assert.partialDeepStrictEqual(copies()[0], { originals: ["data"], bytes: 7, time: cluster.sim.now });
    });

    it("as abandoned standby copies, which do not expire with a volume beside them", async () => {
      cluster.keep(keptCopyId("n2", "data"), { name: "data", reason: "left", ancestor: generation(5) });
      setAside("data.standby-0123456789ab");
      assert.deepEqual(await found(), ["n2 data.standby-0123456789ab abandoned"]);
    });

    it("on the node that a volume has left", async () => {
      moved({ stoppedAt: 77 });
      assert.deepEqual([await found(), copies()[0]?.time], [["n2 data left expires"], 77]);
    });

    it("on a node that is down, and measured when it returns", async () => {
      moved();
      cluster.sim.kill("n2");
      assert.deepEqual(await found(), ["n2 data left"]);
      cluster.sim.revive("n2");
      assert.deepEqual(await found(), ["n2 data left expires"]);
    });

    const NOT_LEFT: Record<string, () => void> = {
      "has not finished": () => moved({ phase: Phase.PHASE_WAITING }),
      "has failed": () => moved({ phase: Phase.PHASE_FAILED, volumes: [{ name: "data" }] }),
      "was a backup": () => moved({ kind: "backup" }),
      "was a restore in place": () => moved({ kind: "restore", toNodeId: "n2" }),
      "ended before that volume was created": () => moved({ phaseSince: cluster.sim.now }),
      "is followed by a restore": () => [moved(), cluster.beginRestore()],
      "has left a volume that a service uses": () => cluster.operation({ kind: "move" }),
    };
    for (const [title, change] of Object.entries(NOT_LEFT))
      it(`not if the operation ${title}`, async () => {
        change();
        assert.deepEqual(await found(), []);
        assert.ok(!cluster.steps.some((step) => step.includes("keptCopy")));
      });

    for (const ancestor of [generation(5), undefined])
      it(`again after a restore has renamed one that ${ancestor ? "expires" : "must stay"}`, async () => {
        cluster.keep(keptCopyId("n2", "data"), { name: "data", reason: "left", time: 77, ancestor });
        setAside(REPLACED);
        assert.deepEqual(
          [await found(), copies()[0]?.time],
          [[`n2 ${REPLACED} replaced${ancestor ? " expires" : ""}`], 77],
        );
      });

    it("as directories, which never expire, unless services only read them", async () => {
      cluster.run("app", "n1", ["/srv/files", "/srv/conf:ro"]);
      const volumes = [{ name: "/srv/files", kept: "/srv/files.old" }, { name: "/srv/conf" }];
      moved({ volumes: volumes.map((each) => ({ ...each, toCreatedAt: 1 })) });
      assert.deepEqual(await found(), ["n1 /srv/files.old replaced", "n2 /srv/files left"]);
    });

    it("after the return of a node that went down before it could be asked", async () => {
      setAside(REPLACED);
      cluster.operation({ toNodeId: "n3", volumes: [{ name: "/srv/files", kept: "/srv/files.old" }] });
      cluster.onStep = () => void cluster.sim.kill("n3");
      await after(0);
      cluster.onStep = () => undefined;
      cluster.sim.revive("n3");
      assert.deepEqual(await found(), [`n2 ${REPLACED} replaced`, "n3 /srv/files.old replaced"]);
    });

    it("not if the node says that they are gone, which it is asked once", async () => {
      moved();
      cluster.onStep = () => ({ measured: undefined });
      assert.deepEqual(await found(), []);
      assert.equal(cluster.steps.filter((step) => step === "n2 keptCopy measure").length, 1);
    });

    it("on a node that returns with a standby copy that the managers have forgotten", async () => {
      await after(0);
      cluster.keep("kept");
      const held = [
        cluster.standby(),
        ...["kept", "forgotten"].map((id) => cluster.copyOf(["data"], { id })),
      ];
      cluster.onStep = (_, nodeId) => ({ held: nodeId === "n2" ? held : [] });
      cluster.sim.kill("n2");
      await after(0);
      assert.deepEqual(ids(), ["kept"]);
      cluster.wait(1);
      cluster.sim.revive("n2");
      cluster.steps.length = 0;
      await after(0);
      assert.partialDeepStrictEqual(cluster.view.of(KEPT_COPIES).get("forgotten"), {
        reason: "newer",
        nodeId: "n2",
        bytes: 1,
      });
      assert.deepEqual(
        [ids(), cluster.steps],
        [
          ["forgotten", "kept"],
          ["n2 standby list", "n2 standby measure"],
        ],
      );
    });

    it("not among the standby copies that are recorded or deleted while the node lists them", async () => {
      const held = [cluster.standby(), cluster.copyOf(["data"], { id: "new" })];
      cluster.onStep = (_, nodeId) => {
        if (nodeId !== "n2") return undefined;
        cluster.standby(["data"], { id: "new" });
        cluster.write(STANDBY_COPIES.remove("copy"));
        return { held };
      };
      assert.deepEqual(await found(), []);
    });
  });

  describe("are forgotten without a removal", () => {
    const GONE: Record<string, () => void> = {
      "their volume is gone": () => cluster.sim.setVolumes("n2", []),
      "their node is removed": () => [cluster.keep("standby"), cluster.removeNode("n2")],
      "a service uses them again": () =>
        cluster.keep("left", { name: "data", nodeId: "n1", ancestor: generation(5) }),
    };
    for (const [title, change] of Object.entries(GONE))
      it(`if ${title}`, async () => {
        leave();
        change();
        await after(31 * DAY);
        assert.deepEqual([ids(), removals()], [[], []]);
      });

    it("if their node has returned without the standby copy", async () => {
      leave();
      for (const id of ["lost", "held"]) cluster.keep(id);
      cluster.onStep = (_, nodeId) => ({
        held: nodeId === "n2" ? [{ id: "held" }] : [],
        measured: undefined,
      });
      await after(0);
      assert.deepEqual([ids(), removals()], [["held", "left"], []]);
    });

    it("but not while their node is down, or a restore may be reading them", async () => {
      leave();
      cluster.keep("beside", { name: "data.old", nodeId: "n1", originals: ["logs", "other"] });
      cluster.beginRestore("other");
      cluster.sim.setVolumes("n2", []);
      cluster.sim.kill("n2");
      await after(31 * DAY);
      assert.deepEqual(
        [ids(), cluster.steps.filter((step) => step.startsWith("n2"))],
        [["beside", "left"], []],
      );
    });

    it("and not because a service uses another volume of their node, or has used them earlier", async () => {
      cluster.run("old", "n2", ["unused"]);
      cluster.run("app", "n2", ["other"]);
      cluster.removeService("old");
      cluster.keep("kept", { name: "unused" });
      await after(0);
      assert.deepEqual(ids(), ["kept"]);
    });

    it("and not because their node has yet to move them out of the standby copy", async () => {
      cluster.standby(["data"], { id: "other" });
      cluster.standby(["data"], { keptGeneration: "shrunk" });
      cluster.keep("shrunk", { bytes: -1 });
      let isMoved = false;
      cluster.onStep = (step) => {
        isMoved ||= step.$case === "standby" && step.value.copy.id === "copy";
        return { measured: isMoved ? { bytes: 0 } : undefined, held: [{ id: "shrunk" }] };
      };
      await after(0);
      assert.partialDeepStrictEqual(copies(), [{ id: "shrunk", bytes: 0 }]);
    });
  });

  describe("that a service has left behind", () => {
    it("expire after 30 days, whatever other volumes have lost", async () => {
      leave();
      cluster.keep("of another", { originals: ["other"], shrink: { name: "other" } });
      cluster.keep("standby");
      cluster.backupRecord({});
      assert.equal(await after(DAY), 29 * DAY);
      assert.equal(await after(29 * DAY), undefined);
      assert.deepEqual([ids(), removals()], [["of another", "standby"], ["n2 keptCopy remove"]]);
    });

    it("expire although the data had shrunk before it left", async () => {
      cluster.keep("shrunk", { shrink: { name: "data" } });
      leave({ time: cluster.sim.now + 1 });
      await after(31 * DAY);
      assert.deepEqual(ids(), ["shrunk"]);
    });

    const STAYS: Record<string, () => unknown> = {
      "a backup shows that the data has shrunk": () => cluster.backupRecord({ shrink: {} }),
      "one of their volumes has shrunk": () => [
        leave({ originals: ["data", "logs"] }),
        cluster.backupRecord({ id: "logs", shrink: {} }),
      ],
      "the data has shrunk right after it left": () => [
        leave({ time: cluster.sim.now }),
        cluster.keep("a"),
        cluster.keep("b", { shrink: {} }),
      ],
      "the data has an open rewind": () => cluster.rewind(),
      "the data's node is down": () => cluster.sim.kill("n1"),
      "no service uses the data": () => [cluster.keep("standby"), cluster.removeService()],
      "services on two nodes use such a directory": () => {
        for (const node of ["n1", "n3"]) cluster.run(`on-${node}`, node, ["/srv/files"]);
        leave({ originals: ["/srv/files"] });
      },
      "a restore begins while they are compared": () => {
        const answer = cluster.onStep;
        cluster.onStep = (step, nodeId) =>
          step.$case === "lineage" ? void cluster.beginRestore() : answer(step, nodeId);
      },
    };
    for (const [title, change] of Object.entries(STAYS))
      it(`stay if ${title}`, async () => {
        leave();
        change();
        await after(31 * DAY);
        assert.deepEqual([ids().includes("left"), removals()], [true, []]);
      });

    it("expire once the data's node is back", async () => {
      leave();
      cluster.sim.kill("n1");
      assert.equal(await after(31 * DAY), MINUTE);
      cluster.sim.revive("n1");
      await after(0);
      assert.deepEqual(ids(), []);
    });

    it("stay listed if their removal fails, which is tried again a minute later", async () => {
      leave();
      await after(0);
      const answer = cluster.onStep;
      cluster.onStep = (step, nodeId) =>
        cluster.steps.at(-1)?.endsWith("remove") ? assert.fail("busy") : answer(step, nodeId);
      assert.equal(await after(31 * DAY), MINUTE);
      cluster.onStep = answer;
      await after(MINUTE - 1);
      assert.deepEqual(ids(), ["left"]);
      await after(1);
      assert.deepEqual([ids(), removals().length], [[], 2]);
    });
  });

  describe("of data that is swapped routinely", () => {
    async function remaining(
      middle: Fields<typeof KeptCopy>,
      largest: Fields<typeof KeptCopy> = {},
    ): Promise<string[]> {
      cluster.keep("largest", { reason: "unrelated", time: 1, bytes: 90, ...largest });
      cluster.keep("middle", { reason: "unrelated", time: 2, bytes: 5, ...middle });
      cluster.keep("latest", { reason: "unrelated", time: 3, bytes: 0 });
      await after(0);
      return ids();
    }

    it("are reduced to the largest and the latest", async () =>
      assert.deepEqual([await remaining({}), removals()], [["largest", "latest"], ["n2 standby prune"]]));

    const DIFFERENT: Record<string, Fields<typeof KeptCopy>> = {
      "has another reason": { reason: "emptied" },
      "has more volumes": { originals: ["data", "logs"] },
      "is kept for another volume's shrink": { shrink: { name: "logs", bytes: 5 } },
      "is from another node": { standby: { id: "middle", sourceNodeId: "n3" } },
    };
    for (const [title, fields] of Object.entries(DIFFERENT))
      it(`but one stays that ${title}`, async () => assert.equal((await remaining(fields)).length, 3));

    it("but not before all are measured", async () => {
      cluster.sim.kill("n3");
      cluster.keep("unmeasured", { reason: "unrelated", nodeId: "n3", bytes: -1, time: 0 });
      assert.equal((await remaining({})).length, 4);
    });

    it("and a larger one that is being removed does not count", async () => {
      cluster.sim.kill("n3");
      assert.ok((await remaining({}, { nodeId: "n3", isObsolete: true })).includes("middle"));
    });

    it("but not while the data is lost", async () => {
      cluster.sim.kill("n1");
      assert.equal((await remaining({})).length, 3);
    });
  });

  it("count as accepted for good once the operator has restored the volume that had shrunk", async () => {
    const originals = ["data", "logs"];
    cluster.keep("any", { originals });
    for (const name of originals) cluster.keep(name, { originals, shrink: { name } });
    cluster.operation({ snapshot: { method: "standby", time: 5_500 } });
    await after(0);
    assert.deepEqual(
      copies()
        .filter(({ isAccepted }) => isAccepted)
        .map(({ id }) => id)
        .sort(),
      ["any", "data"],
    );
  });

  it("wake the controller when a node or one of their records changes", () => {
    const changes = [
      cluster.operation(),
      cluster.backupRecord({}),
      cluster.sim.apply(putNode(aNode("n4"))),
      cluster.rewind(),
    ];
    assert.deepEqual(
      changes.map((each) => controller.concerns(each)),
      [true, true, true, false],
    );
  });

  describe("are removed by a command", () => {
    function admin() {
      const { peers, propose } = cluster.context;
      const replica = { linearizableView: async () => cluster.view };
      return keptCopies.serve({
        replica,
        peers,
        control: (action: Action) => propose([action]),
      } as never);
    }
    beforeEach(() => {
      leave();
      cluster.keep("standby");
    });

    it("one at a time, and a standby copy cannot be restored while it is deleted", async () => {
      const listed: string[][] = [];
      cluster.onStep = () =>
        void listed.push(copies().flatMap(({ id, isObsolete }) => (isObsolete ? [] : id)));
      for (const id of ["standby", "left"]) await admin().remove(id, false);
      assert.deepEqual(
        [listed, removals(), ids()],
        [[["left"], ["left"]], ["n2 standby prune", "n2 keptCopy remove"], []],
      );
      await assert.rejects(admin().remove("left", true), /there is no kept copy left/);
    });

    for (const [reason, change] of Object.entries({
      "is unavailable on host-n1": () => cluster.sim.kill("n1"),
      "has returned to older data": () => cluster.rewind(),
    }))
      it(`only with --force if the original ${reason}`, async () => {
        change();
        await assert.rejects(admin().remove("left", false), new RegExp(`${reason}, .* add --force`));
        await admin().remove("left", true);
        assert.deepEqual([ids(), removals().length], [["standby"], 1]);
      });

    it("without --force if no service needs the lost original", async () => {
      cluster.removeService();
      cluster.sim.kill("n1");
      await admin().remove("standby", false);
    });

    it("never during a restore, while their node is down, or while a service uses them", async () => {
      cluster.run("app", "n3", ["other"]);
      cluster.keep("used", { name: "data", nodeId: "n1" });
      await assert.rejects(admin().remove("used", true), /there is no kept copy/);
      cluster.sim.kill("n2");
      await assert.rejects(admin().remove("standby", true), /host-n2 is down/);
      cluster.sim.revive("n2");
      cluster.beginRestore();
      await assert.rejects(admin().remove("standby", true), /is being restored/);
      assert.deepEqual([removals(), (await admin().list()).length], [[], 2]);
    });

    it("but no request can make a volume a kept copy", () => {
      const put = (id: string) => () => {
        const { value } = KEPT_COPIES.put(copies()[0] ?? assert.fail());
        keptCopies.writes[0]?.check({ kind: KEPT_COPIES.name, id, value, ifVersion: 0 }, {
          view: cluster.view,
        } as never);
      };
      put("left")();
      assert.throws(put("new"), /only the leader/);
    });
  });
});
