import assert from "node:assert/strict";
import {
  advanced,
  formatGeneration,
  headOf,
  isRewound,
  lastGenerationBefore,
  newLineage,
  parseGeneration,
  relationTo,
  withGeneration,
} from "../src/data/lineage.ts";
import type { Generation, Lineage } from "../src/gen/creel/cluster/v1/lineage.ts";

let now = 100;
/** The next generation: by the process that wrote the head, unless it has restarted. */
function next(lineage: Lineage, { isRestarted = false, known = [] as Generation[] } = {}): Lineage {
  const written = isRestarted ? undefined : headOf(lineage);
  return advanced(lineage, { now: ++now, written, known, branch: `b${now}` });
}

describe("the lineage of data", () => {
  const fresh = newLineage(1);
  const snapshot = next(fresh, { isRestarted: true });
  const copied = next(snapshot);
  const copy = headOf(copied);
  const restarts = (count: number, from: Lineage): Lineage =>
    count === 0 ? from : restarts(count - 1, next(from, { isRestarted: true }));

  const CASES: [string, Lineage | undefined, string][] = [
    ["is unchanged", copied, "descends"],
    ["has advanced", next(next(copied)), "descends"],
    ["has been through 31 restarts", restarts(31, copied), "descends"],
    ["is from a snapshot", snapshot, "older"],
    ["is from a snapshot before its first copy", fresh, "older"],
    [
      "is from a snapshot, and has advanced further than the copy",
      next(next(restarts(1, snapshot))),
      "diverged",
    ],
    ["is from a snapshot with memory, and has advanced", next(next(snapshot, { known: [copy] })), "diverged"],
    ["has forgotten the copy's branch", restarts(32, copied), "unrelated"],
    ["is in another directory", next(newLineage(2), { isRestarted: true }), "unrelated"],
    ["is on an older node", undefined, "unrelated"],
  ];
  for (const [title, lineage, relation] of CASES)
    it(`${title}: ${relation}`, () => {
      assert.equal(relationTo(lineage, copy), relation);
      if (lineage) assert.equal(isRewound(lineage, copy), ["older", "diverged"].includes(relation));
    });

  it("is no rewind if an operator chose the data after the copy was made", () => {
    assert.equal(isRewound({ ...snapshot, chosenAt: copy.time + 1 }, copy), false);
    assert.equal(isRewound({ ...snapshot, chosenAt: copy.time - 1 }, copy), true);
  });

  it("descends from its copy on a disk that cannot store generations", () => {
    assert.equal(relationTo(newLineage(2), headOf(fresh)), "descends");
  });

  it("keeps its branch while one process advances it, so that it does not forget its copies", () => {
    const known = [{ ...copy, branch: "other", number: 1_000 }];
    let lineage = copied;
    for (let i = 0; i < 40; i++) lineage = next(lineage, { known: [...known, headOf(lineage)] });
    assert.deepEqual([lineage.branches.length, relationTo(lineage, copy)], [1, "descends"]);
  });

  it("never gives other data the number of a copy", () => {
    const advance = { now: ++now, branch: "new" };
    const rewoundUnderProcess = advanced(snapshot, { ...advance, written: copy, known: [] });
    const withMemory = advanced(snapshot, {
      ...advance,
      written: headOf(snapshot),
      known: [headOf(snapshot), copy],
    });
    for (const lineage of [rewoundUnderProcess, withMemory])
      assert.equal(relationTo(lineage, copy), "diverged");
  });

  it("takes a copy for unrelated only if it may have forgotten its branch", () => {
    const late = { origin: 1, branch: "lost", number: 1, time: ++now };
    const full = restarts(31, snapshot);
    assert.equal(relationTo(restarts(1, fresh), copy), "diverged");
    assert.equal(relationTo(full, late), "diverged");
    assert.equal(relationTo(full, { ...copy, time: 1 }), "diverged");
    assert.equal(lastGenerationBefore(full, late.time), headOf(snapshot).time);
  });

  it("drops the history of the data that a restore replaces, and is final only when told so", () => {
    const restored = withGeneration({ ...copied, isFinal: true }, headOf(newLineage(2)));
    assert.deepEqual(restored, { origin: 2, branches: [], chosenAt: 0, isFinal: false });
    assert.equal(fresh.isFinal, false);
  });

  it("has generations that survive a tag", () => {
    for (const generation of [copy, headOf(fresh)])
      assert.deepEqual(parseGeneration(formatGeneration(generation)), generation);
    assert.equal(parseGeneration(""), undefined);
  });
});
