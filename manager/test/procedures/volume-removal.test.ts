import assert from "node:assert/strict";
import { NodeDescription, NodeState, VolumeCopy } from "@creel/shared/gen/cluster/v1/objects.ts";
import { Procedure, StackRemoval, VolumeSelection } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { StackRecord } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { Operation, Phase, type Step } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { OPERATIONS } from "@creel/shared/kinds/backups";
import { STACK_RECORDS } from "@creel/shared/kinds/stack-record";
import { KEPT_COPIES } from "@creel/shared/kinds/standby";
import { removableVolumes, withStoredDeclarations } from "@creel/shared/owners";
import { STACK_LABEL } from "@creel/shared/stack";
import { SCRATCH_PREFIX } from "@creel/shared/volume-mounts";
import type { Progress, Round, StepIo } from "../../src/features/base/procedures/procedure.ts";
import {
  awaitReports,
  endOperations,
  listVolumes,
  removeVolumes,
} from "../../src/features/deployment/removals/volumes.ts";
import { keptPlace, putVolume } from "../../src/state/locations/mod.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

/** The volume steps of `creel down -v` for the stack `s`, on the nodes a and b. */
class Removal extends Sim {
  data = StackRemoval.fromPartial({ selection: {} });
  /** What the nodes were told to delete, as `VOLUME@NODE`. */
  readonly deleted: string[] = [];
  /** What they were told to rename, in the same form. */
  readonly renamed: string[] = [];
  /** The volumes that the nodes refuse to delete. */
  readonly inUse = new Set<string>();
  readonly #startedAt = this.now;

  constructor(volumes: Record<string, string> = { data: "s" }) {
    super();
    this.nodes("a", "b");
    this.report("a", volumes);
  }

  /** `stacks` maps each volume to the stack in its label, or to "". */
  report(nodeId: string, stacks: Record<string, string>, createdAt = 1): void {
    const { status, description } = this.view.node(nodeId) ?? assert.fail();
    const volumes = Object.keys(stacks);
    const volumeFacts = { stacks: Object.fromEntries(Object.entries(stacks).filter(([, stack]) => stack)) };
    const volumesCreatedAt = volumes.map(() => createdAt);
    this.setNode(
      nodeId,
      status,
      NodeDescription.fromPartial({ ...description, volumes, volumesCreatedAt, volumeFacts }),
    );
  }

  /** Adds a service. Its `declared` volumes have its stack's label. */
  mount(stack: string, { declared = [], external = [], networks = [] }: Record<string, string[]>): void {
    const labels = { [STACK_LABEL]: stack };
    const mounts = [...declared, ...external].map((source) => ({
      type: "volume",
      source,
      volumeLabels: declared.includes(source) ? labels : {},
    }));
    const task = aTaskSpec({ container: { mounts }, networks: networks.map((target) => ({ target })) });
    this.service(`${stack}_app`, aServiceSpec(`${stack}_app`, 1, { labels, task }));
  }

  get round(): Round<StackRemoval> {
    const procedure = Procedure.fromPartial({ subject: "s", stepSince: this.#startedAt });
    return { view: this.view, procedure, data: this.data, now: this.now };
  }

  list(): void {
    Object.assign(this.data, listVolumes(this.round).data);
  }

  async remove(): Promise<Progress<StackRemoval>> {
    const { deleted, renamed, inUse } = this;
    const open = (_service: unknown, _addr: string, { nodeId }: { nodeId: string }) => ({
      [Symbol.dispose]() {},
      calls: {
        async *do({ kind }: Step) {
          const isRename = kind?.$case === "install";
          const name = String(isRename ? Object.values(kind.value.take) : kind?.value);
          if (inUse.has(name)) throw new Error("it is in use");
          (isRename ? renamed : deleted).push(`${name}@${nodeId}`);
          yield { result: {} };
        },
      },
    });
    const progress = await removeVolumes(this.round, { peers: { open } } as unknown as StepIo);
    Object.assign(this.data, progress.data);
    return progress;
  }
}

describe("down -v selects", () => {
  function selected(removal: Removal, given: Partial<VolumeSelection> = {}): string[] {
    const selection = withStoredDeclarations(removal.view, "s", VolumeSelection.fromPartial(given));
    return removableVolumes(removal.view, "s", selection).volumes.map(({ name }) => name);
  }
  const record = (removal: Removal, fields: object) =>
    removal.apply(write([STACK_RECORDS.put(StackRecord.fromPartial(fields))]));

  it("the volumes with the stack's label, and those without one that it declares", () => {
    const removal = new Removal({
      labelled: "s",
      inFile: "",
      inService: "",
      upload: "",
      stray: "",
      other: "t",
    });
    removal.mount("s", { declared: ["inService", "other"] });
    record(removal, { id: "s", paths: [{ volume: "upload" }, {}] });
    assert.deepEqual(selected(removal, { declared: ["inFile"] }), [
      "labelled",
      "inFile",
      "inService",
      "upload",
    ]);
  });

  it("no external volume, even if it has the stack's label", () => {
    const removal = new Removal({ inFile: "s", inService: "s", inRecord: "s", own: "s" });
    removal.mount("s", { external: ["inService"] });
    record(removal, { id: "s", externalVolumes: ["inRecord"] });
    assert.deepEqual(selected(removal, { kept: ["inFile"] }), ["own"]);
  });

  it("no volume that another stack or environment uses", () => {
    const removal = new Removal({ lent: "s", staged: "s", own: "s", listed: "s", theirs: "" });
    removal.mount("t", { declared: ["theirs"], external: ["lent"] });
    record(removal, { id: "staging", source: { environment: "staging" }, volumes: ["staged"] });
    record(removal, { id: "s", source: { environment: "production" }, volumes: ["own"] });
    record(removal, { id: "u", volumes: ["listed"] });
    assert.deepEqual(selected(removal), ["own", "listed"]);
    const { declared } = withStoredDeclarations(removal.view, "s", VolumeSelection.fromPartial({}));
    assert.deepEqual(declared, []);
  });

  it("a volume that has the name of a network", () => {
    const removal = new Removal({ first: "s", second: "s" });
    removal.mount("s", { networks: ["first"] });
    removal.mount("t", { networks: ["second"] });
    assert.deepEqual(selected(removal), ["first", "second"]);
  });

  it("no scratch volume of an operation", () => {
    assert.deepEqual(selected(new Removal({ [`${SCRATCH_PREFIX}1`]: "s" })), []);
  });

  it("only the allowed volumes for a deployer", () => {
    assert.deepEqual(selected(new Removal({ data: "s", nfs: "s" }), { limited: true, allowed: ["data"] }), [
      "data",
    ]);
  });
});

describe("down -v", () => {
  let removal: Removal;
  beforeEach(() => {
    removal = new Removal();
    removal.report("b", { data: "s" });
    removal.list();
  });

  it("deletes each volume once", async () => {
    const { waiting, failure } = await removal.remove();
    await removal.remove();
    assert.deepEqual([waiting, failure, removal.deleted], [undefined, undefined, ["data@a", "data@b"]]);
  });

  it("keeps a volume that was recreated since it began", async () => {
    removal.report("a", { data: "s" }, 2);
    await removal.remove();
    assert.deepEqual(removal.deleted, ["data@b"]);
  });

  it("keeps a volume that another stack has begun to use", async () => {
    removal.mount("t", { external: ["data"] });
    const { warnings } = await removal.remove();
    assert.deepEqual([removal.deleted, warnings?.[0]], [[], "volume data stays: service t_app uses it"]);
  });

  describe("with a kept copy of the same name", () => {
    function keep(isObsolete = false): void {
      const copy = keptPlace("b", "data", { reason: "left", time: 1 });
      removal.apply(write([KEPT_COPIES.put({ ...copy, isObsolete })]));
    }

    it("renames the copy, so that no later deployment starts on it", async () => {
      keep();
      const { notes, warnings } = await removal.remove();
      assert.deepEqual([removal.renamed, notes], [["data@b"], ["Removing volume data on host-a"]]);
      assert.match(warnings?.join() ?? "", /^volume data on host-b stays as data\.replaced-\d{8}-\d{6}/);
    });

    it("renames one that is not recorded yet, right after a promotion", async () => {
      const promotion = Operation.fromPartial({
        ...{ id: "1", kind: "restore", fromNodeId: "b", toNodeId: "a" },
        ...{ phase: Phase.PHASE_SUCCEEDED, phaseSince: 5_000, volumes: [{ name: "data", toCreatedAt: 1 }] },
      });
      removal.apply(write([OPERATIONS.put(promotion)]));
      await removal.remove();
      assert.deepEqual(removal.renamed, ["data@b"]);
    });

    it("does not delete a copy that it cannot rename", async () => {
      keep();
      removal.kill("a");
      removal.inUse.add("data");
      assert.match((await removal.remove()).waiting ?? "", /it is in use/);
      assert.deepEqual(removal.deleted, []);
    });

    it("deletes it with --all-volumes", async () => {
      keep();
      removal.data.selection = VolumeSelection.fromPartial({ withKeptCopies: true });
      await removal.remove();
      assert.deepEqual([removal.renamed, removal.deleted], [[], ["data@a", "data@b"]]);
    });

    it("deletes one that was found empty", async () => {
      keep(true);
      await removal.remove();
      assert.deepEqual([removal.renamed, removal.deleted], [[], ["data@a", "data@b"]]);
    });
  });

  it("does not wait for a node that was removed", async () => {
    removal.data.volumes = removal.data.volumes.map((volume) => ({ ...volume, nodeId: "removed" }));
    assert.equal((await removal.remove()).waiting, undefined);
  });

  it("waits for a node that is down, however long, and is stalled only if nothing else is left", async () => {
    removal.kill("a");
    removal.setNode("b", { state: NodeState.NODE_STATE_UNKNOWN, message: "", addr: "", since: 0 });
    assert.equal((await removal.remove()).stalled, false);
    removal.revive("b");
    removal.now += 3_600_000;
    const { waiting, failure, stalled } = await removal.remove();
    assert.deepEqual([waiting, failure, stalled], ["waiting for host-a to come back", undefined, true]);
    assert.deepEqual(removal.deleted, ["data@b"]);
  });

  it("retries a volume that is in use for a minute, and then fails", async () => {
    removal.kill("b");
    removal.inUse.add("data");
    await removal.remove();
    removal.now += 60_000;
    const { waiting, failure } = await removal.remove();
    assert.deepEqual([waiting, failure], ["failed to remove volume data on host-a: it is in use", undefined]);
    removal.now += 1;
    assert.equal((await removal.remove()).failure, waiting);
  });

  it("waits up to 15 s until all nodes report their volumes as gone", () => {
    const waits = (): boolean => awaitReports(removal.round).waiting !== undefined;
    removal.report("a", {});
    assert.equal(waits(), true);
    removal.now += 15_000;
    assert.equal(waits(), false);
    removal.now -= 15_000;
    removal.report("b", {});
    assert.equal(waits(), false);
  });
});

describe("down -v, with an operation under way,", () => {
  type Row = [
    title: string,
    operation: object,
    selection: Partial<VolumeSelection> | undefined,
    outcome: string,
  ];
  const on = (...names: string[]) => ({ kind: "restore", volumes: names.map((name) => ({ name })) });
  const table: Row[] = [
    ["a restore of its volume", on("data"), {}, "cancels"],
    ["a move that includes its volume", { ...on("other", "data"), kind: "move" }, {}, "cancels"],
    ["a restore of a declared volume that no node has", on("declared"), {}, "cancels"],
    ["a backup of its volume", { ...on("data"), kind: "backup" }, {}, "awaits"],
    ["a backup of a preview's volume", { ...on("data"), kind: "backup" }, undefined, "cancels"],
    ["a finished restore", { ...on("data"), phase: Phase.PHASE_SUCCEEDED }, {}, "ignores"],
    ["a restore of another stack's volume", on("other"), {}, "ignores"],
    ["a restore of an unknown volume", on("unknown"), {}, "ignores"],
    ["a restore of a volume that another stack uses", on("lent"), {}, "ignores"],
    ["a restore of an external volume", on("data"), { kept: ["data"] }, "ignores"],
    [
      "a restore of a volume that the deployer may remove",
      on("data"),
      { limited: true, allowed: ["data"] },
      "cancels",
    ],
    ["a restore of a volume that only an admin may remove", on("data"), { limited: true }, "ignores"],
  ];
  for (const [title, operation, selection, outcome] of table)
    it(`${outcome} ${title}`, () => {
      const removal = new Removal({ data: "s", lent: "s", other: "t" });
      removal.mount("t", { external: ["lent"] });
      removal.data = StackRemoval.fromPartial({ selection });
      removal.apply(write([OPERATIONS.put(Operation.fromPartial({ id: "1", ...operation }))]));
      const { waiting, writes = [] } = endOperations(removal.round, ["declared", "other"]);
      assert.equal(writes.length > 0 ? "cancels" : waiting ? "awaits" : "ignores", outcome);
    });
});

describe("down -v ends the record of a volume on a removed node", () => {
  function recordsAfter(selection: Partial<VolumeSelection>): string[] {
    const removal = new Removal({});
    const copy = VolumeCopy.fromPartial({
      nodeId: "gone",
      settled: true,
      createdAt: 1,
      users: { "s_app.1": "x" },
    });
    removal.apply(putVolume("data", [copy]));
    removal.data.selection = VolumeSelection.fromPartial(selection);
    removal.apply(...(awaitReports(removal.round).actions ?? []));
    return removal.view.volumes().map(({ id }) => id);
  }

  it("that the stack declares, so that a new stack of its name starts", () => {
    assert.deepEqual(recordsAfter({ declared: ["data"] }), []);
  });

  it("only if it would remove that volume", () => {
    for (const selection of [
      {},
      { declared: ["data"], kept: ["data"] },
      { declared: ["data"], limited: true },
    ])
      assert.deepEqual(recordsAfter(selection), ["data"]);
  });
});
