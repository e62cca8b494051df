import assert from "node:assert/strict";
import { findShrink, type SourceChange } from "../src/volumes/standby/shrink.ts";

const database = { before: 60e6, after: 60e6 };
const CASES: [string, Omit<SourceChange, "name">[], number][] = [
  ["a database that has lost half of its rows", [{ ...database, after: 30e6 }], -1],
  ["a database that is nearly empty", [{ ...database, after: 1e6 }], 0],
  ["a database that was initialized again", [{ ...database, after: 40e6, startedEmpty: true }], 0],
  ["a small volume without files", [{ before: 5, after: 0 }], 0],
  ["a volume that always was empty", [{ before: 0, after: 0, startedEmpty: true }], -1],
  ["a spool beside a database", [database, { before: 900, after: 0 }], -1],
  ["lost uploads beside a database", [database, { before: 4 << 20, after: 0 }], 1],
];

describe("the refresh of a standby copy", () => {
  for (const [title, sources, index] of CASES)
    it(`${index < 0 ? "drops" : "keeps"} the generation before ${title}`, () =>
      assert.equal(
        Number(findShrink(sources.map((each, i) => ({ ...each, name: `${i}` })))?.name ?? -1),
        index,
      ));
});
