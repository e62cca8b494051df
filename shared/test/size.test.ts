import assert from "node:assert/strict";
import { sizeInBytes } from "../src/text/size.ts";

describe("sizes", () => {
  it("have binary units, in any of Docker's spellings", () => {
    for (const text of ["1572864", "1572864b", "1536k", "1.5m", "1.5MB", "1.5 MiB", " 1.5Mi "])
      assert.equal(sizeInBytes(text), 1_572_864, text);
    assert.equal(sizeInBytes("0.7k"), 716);
  });

  it("are not negative, empty or in other units", () => {
    for (const text of ["", "m", "-1", "1x", "1mm", "1,5m", "1e3", "50%", `${"1".repeat(200_000)}x`])
      assert.equal(sizeInBytes(text), undefined, text.slice(0, 10));
  });
});
