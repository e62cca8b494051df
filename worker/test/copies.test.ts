// A node's steps on lineages and copies, in a temporary directory.
import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { CreelError, createLogger, seededRandom, systemClock } from "@creel/shared";
import { type Lineage, LineageStep } from "@creel/shared/gen/cluster/v1/lineage.ts";
import { StandbyCopy } from "@creel/shared/gen/cluster/v1/standby.ts";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { headOf, isRewound, relationTo } from "@creel/shared/lineage";
import { removeTreeSync } from "@creel/shared/remove-tree";
import { TASK_LABEL } from "@creel/shared/task-template";
import type { StepContext } from "../src/volumes/environment.ts";
import { doKeptCopyStep } from "../src/volumes/kept-copies.ts";
import { doLineageStep, markAsChosen, markAsCopyOf, readLineage } from "../src/volumes/lineage.ts";
import { listCopies, measure, prune } from "../src/volumes/standby/store.ts";

/** `creel-engine xattr` needs root. This keeps each attribute in a file beside the directory, unless the disk is full. */
const XATTR = `#!/bin/sh
if [ $# = 3 ]; then [ ! -e "$2.$3" ] || cat "$2.$3"; else [ ! -e "$2.full" ] && printf %s "$4" > "$2.$3"; fi
`;

// A node starts programs through util-linux.
(process.platform === "linux" ? describe : describe.skip)("on a node", () => {
  let dir: string;
  let data: string;
  let context: StepContext;
  let now: number;
  let containers: Container[];
  let isDiskAbsent: boolean;
  /** The calls that have changed something in the engine or told the managers. */
  let calls: string[];

  function create(path: string, content: string | Uint8Array = "content"): string {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, content);
    return path;
  }

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-copies-"));
    data = dirname(create(join(dir, "data/file")));
    [now, containers, isDiskAbsent, calls] = [Date.now() + 60_000, [], false, []];
    const engineBinary = join(dir, "engine");
    writeFileSync(engineBinary, XATTR, { mode: 0o755 });
    const inspect = async ({ name }: { name: string }) =>
      name === "data" ? { name, mountpoint: data } : assert.fail(new CreelError("no_such_volume", { name }));
    const engine = {
      volumes: { inspect, remove: async ({ name }: { name: string }) => calls.push(`remove ${name}`) },
      containers: { list: async () => ({ containers }), remove: async () => calls.push("remove container") },
    };
    context = {
      ...{ dir, engine, engineBinary, random: seededRandom(1), logger: createLogger("silent") },
      ...{ clock: { ...systemClock, now: () => now }, signal: new AbortController().signal },
      places: { require() {}, absentDiskOf: () => isDiskAbsent },
      describeNode: () => calls.push("describe"),
    } as unknown as StepContext;
  });
  afterEach(() => removeTreeSync(dir));

  async function lineageOf(name: string, advance = false, isFinal = false): Promise<Lineage> {
    now++;
    const lineages = await doLineageStep(
      context,
      LineageStep.fromPartial({ places: [{ name }], advance, isFinal }),
    );
    return lineages[name] ?? assert.fail();
  }

  describe("a lineage", () => {
    it("advances only on request, and continues its branch", async () => {
      assert.deepEqual((await lineageOf(data)).branches, []);
      const first = headOf(await lineageOf(data, true));
      const second = await lineageOf(data, true);
      assert.deepEqual(second.branches, [{ ...first, number: 2, time: now }]);
      assert.deepEqual(await lineageOf(data), second);
    });

    it("shows a rewind although the data has advanced since, until an operator chooses the data", async () => {
      const snapshot = await lineageOf(data, true);
      const copy = headOf(await lineageOf(data, true));
      await markAsCopyOf(context, data, headOf(snapshot));
      const advanced = await lineageOf(data, true);
      assert.deepEqual([relationTo(advanced, copy), isRewound(advanced, copy)], ["diverged", true]);
      await markAsChosen(context, data);
      assert.deepEqual(await readLineage(context, data), { ...advanced, chosenAt: now });
      await markAsChosen(context, data, snapshot);
      assert.deepEqual(await readLineage(context, data), { ...snapshot, chosenAt: now });
    });

    it("is unknown, and never older, once its mark has gone", async () => {
      const copy = headOf(await lineageOf(data, true));
      rmSync(`${data}.trusted.creel.lineage`);
      assert.equal(relationTo(await lineageOf(data), copy), "unrelated");
      assert.equal(relationTo(await lineageOf(data, true), copy), "unrelated");
    });

    it("of a single file is its own, and leaves the file unchanged", async () => {
      const [file, sibling] = [join(data, "file"), create(join(data, "sibling"))];
      await lineageOf(file, true);
      const lineages = [await lineageOf(file), await lineageOf(sibling), await lineageOf(data)];
      assert.deepEqual(
        lineages.map(({ branches }) => branches.length),
        [1, 0, 0],
      );
      assert.deepEqual(readdirSync(data), ["file", "sibling"]);
    });

    it("reports no generation that the disk could not store", async () => {
      const stored = await lineageOf(data, true);
      create(`${data}.full`);
      assert.deepEqual(await lineageOf(data, true), stored);
    });
  });

  describe("a kept volume or directory", () => {
    const step = (action: "measure" | "remove", name: string) => doKeptCopyStep(context, { action, name });
    const user = (status: string, mount: object) =>
      Container.fromPartial({
        name: "app",
        state: { status },
        spec: { mounts: [mount], labels: { [TASK_LABEL]: "" } },
      } as never);

    it("can expire only if its writers had stopped before its last generation, and nothing has changed since", async () => {
      await lineageOf(data, true);
      assert.deepEqual(Object.keys((await step("measure", "data")) ?? {}), ["bytes", "isEmpty"]);
      const last = headOf(await lineageOf(data, true, true));
      assert.deepEqual((await step("measure", "data"))?.ancestor, last);
      now = statSync(join(data, "file")).ctimeMs - 1_000;
      await lineageOf(data, true, true);
      assert.deepEqual(
        [Object.keys((await step("measure", "data")) ?? {}), calls],
        [["bytes", "isEmpty"], []],
      );
    });

    it("is reported as empty only without files", async () => {
      assert.equal((await step("measure", "data"))?.isEmpty, false);
      mkdirSync(join(dir, "empty"));
      assert.equal((await step("measure", join(dir, "empty")))?.isEmpty, true);
    });

    it("is reported as gone only if its disk is there", async () => {
      for (const name of ["gone", join(dir, "gone")]) assert.equal(await step("measure", name), undefined);
      isDiskAbsent = true;
      await assert.rejects(step("measure", join(dir, "gone")), /is not mounted/);
      assert.ok(await step("measure", "data"));
    });

    it("is removed only while no container uses it", async () => {
      containers = [
        user("running", { type: "volume", source: "data" }),
        user("running", { type: "bind", source: data }),
      ];
      for (const name of ["data", data]) await assert.rejects(step("remove", name), /container app/);
      assert.deepEqual([existsSync(data), calls.length], [true, 0]);
      containers = [];
      await step("remove", "data");
      assert.deepEqual([existsSync(data), calls], [true, ["remove data", "describe"]]);
      await step("remove", data);
      assert.equal(existsSync(data), false);
    });
  });

  describe("a standby copy", () => {
    const record = (generation: string, fields: object = {}) =>
      StandbyCopy.fromPartial({ id: "copy", generation, sources: [{ name: "data" }], ...fields });
    function has(...folders: string[]): void {
      for (const name of folders)
        create(
          join(dir, "standby/copy", name, "record"),
          StandbyCopy.encode(record(name.split(".")[0] ?? "")).finish(),
        );
    }
    const onDisk = (id = "copy") =>
      existsSync(join(dir, "standby", id)) ? readdirSync(join(dir, "standby", id)) : "gone";
    async function pruned(copy: StandbyCopy): Promise<unknown[]> {
      const { ready, held = [] } = await prune(context, copy);
      return [ready, held.map(({ generation }) => generation), onDisk()];
    }

    it("loses an unfinished generation, and keeps the recorded one", async () => {
      has("g1", "g2.pending");
      assert.deepEqual(await pruned(record("g1")), [true, [], ["g1"]]);
    });

    it("replaces the previous generation once the next is recorded, unless that is to be kept", async () => {
      has("g1", "g2.pending");
      assert.deepEqual([await pruned(record("g2")), onDisk("g1")], [[true, [], ["g2"]], "gone"]);
      has("g3.pending");
      assert.deepEqual(
        [await pruned(record("g3", { keptGeneration: "g2" })), onDisk("g2")],
        [[true, [], ["g3"]], ["g2"]],
      );
      assert.deepEqual(
        listCopies(context).map(({ id, generation }) => `${id} ${generation}`),
        ["copy g3", "g2 g2"],
      );
      // as after a crash that followed the move
      has("g4.pending");
      assert.deepEqual(
        [await pruned(record("g4", { keptGeneration: "g2" })), onDisk("g2")],
        [[true, [], ["g4"]], ["g2"]],
      );
    });

    it("survives a restore and a refresh that complete it at the same time", async () => {
      has("g1", "g2.pending");
      await Promise.all([measure(context, record("g2")), prune(context, record("g2"))]);
      assert.deepEqual(onDisk(), ["g2"]);
    });

    for (const recorded of ["", "g1"])
      it(`keeps a generation that managers who recorded "${recorded}" have forgotten`, async () => {
        has("g2.pending", "g3");
        create(join(dir, "standby/copy/g0/file"));
        assert.deepEqual(await pruned(record(recorded)), [false, ["g3"], ["g3"]]);
      });

    it("is deleted only by a record without sources", async () => {
      assert.deepEqual([listCopies(context), await pruned(record("g1"))], [[], [false, [], "gone"]]);
      has("g1");
      assert.ok((await measure(context, record("g1"))).measured);
      await assert.rejects(prune(context, record("g1", { id: "" })), /names no standby copy/);
      assert.deepEqual(await pruned(StandbyCopy.fromPartial({ id: "copy" })), [false, [], "gone"]);
      assert.deepEqual(await measure(context, record("g1")), {});
    });
  });
});
