import assert from "node:assert/strict";
import { sourceLines } from "../src/text/source-lines.ts";

describe("the lines that an error is about", () => {
  const text = Array.from({ length: 60 }, (_, i) => `line ${i + 1}`).join("\n");
  const lines = (start: number, end: number) =>
    sourceLines({ name: "File", text }, { start, end }).split("\n");

  it("are marked, numbered and shown with context", () => {
    assert.deepEqual(lines(3, 4), [
      "File:3",
      "   1 |     line 1",
      "   2 |     line 2",
      "   3 | >>> line 3",
      "   4 | >>> line 4",
      "   5 |     line 5",
      "   6 |     line 6",
    ]);
  });

  it("stay within the file and the line limit", () => {
    assert.equal(lines(1, 1).length, 4);
    assert.equal(lines(60, 60).at(-1), "  60 | >>> line 60");
    assert.equal(lines(10, 50).length, 22);
  });
});
