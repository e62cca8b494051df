import assert from "node:assert/strict";
import { paint } from "../src/output/style.ts";
import { terminalText } from "../src/terminal-text.ts";

describe("text escaped for a terminal", () => {
  const hostile = "a\x1b]0;title\x07\x1b[2J\x9b1A\rb\x1b[8m\u202ec";

  it("contains no control characters", () => {
    const shown = "a\\u001b]0;title\\u0007\\u001b[2J\\u009b1A\\u000db\\u001b[8m\\u202ec";
    assert.equal(terminalText(hostile, true), shown);
    assert.equal(terminalText(`${hostile}\x1b[31m`, false), `${shown}\\u001b[31m`);
  });

  it("keeps lines, tabs, other scripts and the meaning of JSON", () => {
    assert.equal(terminalText("größe\t大\r\n👩‍💻\n", false), "größe\t大\r\n👩‍💻\n");
    assert.equal(JSON.parse(terminalText(JSON.stringify(hostile), false)), hostile);
  });

  it("keeps Creel's colours, and resets an unterminated one", () => {
    assert.equal(terminalText(paint("red", "no", true), true), "\x1b[31mno\x1b[0m");
    assert.equal(terminalText("\x1b[31mno", true), "\x1b[31mno\x1b[0m");
  });
});
