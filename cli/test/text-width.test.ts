import assert from "node:assert/strict";
import stringWidth from "string-width";
import { formatTable } from "../src/output/text-table.ts";
import { truncate, truncateMiddle, visibleWidth } from "../src/output/text-width.ts";

describe("the width of text", () => {
  it("aligns CJK, emoji and combining marks", () => {
    const table = formatTable([
      ["NAME", "N"],
      ["日本語", "1"],
      ["👩‍💻e\u0301", "2"],
    ]);
    assert.equal(table, "NAME     N\n日本語   1\n👩‍💻e\u0301      2");
  });

  it("cuts between graphemes, and never exceeds the width", () => {
    assert.equal(truncate("日本語です", 6), "日本…");
    assert.equal(truncate("👩‍💻👩‍💻👩‍💻", 5), "👩‍💻👩‍💻…");
    assert.equal(truncateMiddle("日本語です.1", 8), "日…す.1");
  });

  it("matches the library on the fast path that does not load it", () => {
    for (let code = 0; code < 0x2800; code++) {
      const text = String.fromCharCode(code);
      assert.equal(visibleWidth(text), stringWidth(text), code.toString(16));
    }
  });
});
