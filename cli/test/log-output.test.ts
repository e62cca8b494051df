import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { LogFilter, logOutput } from "../src/output/log-output.ts";

describe("a log on a terminal", () => {
  /** The result must be the same wherever the stream is split. */
  const shows = (log: string, expected: string) => {
    const bytes = Buffer.from(log);
    for (let size = 1; size <= bytes.length; size++) {
      const filter = new LogFilter();
      let shown = "";
      for (let at = 0; at < bytes.length; at += size) shown += filter.next(bytes.subarray(at, at + size));
      assert.equal(shown, expected, `in pieces of ${size}`);
    }
  };

  it("keeps colours, progress bars and all languages", () => {
    const log = "\x1b[1;31mgröße\x1b[m\t\x1b[38;2;1;2;3m大\x1b[0m 10%\r\x1b[K20%\b\r\n";
    shows(log, log);
  });

  it("cannot set the title or clipboard, clear the screen, leave its line or query the terminal", () => {
    shows(
      "a\x1b]0;title\x07b\x1b]52;c;eA==\x1b\\c\x1b[2J\x1b[3A\x1b[?25l\x1b[6n\x1b[>4;2m\x1bc\x07d\n",
      "abcd\n",
    );
    shows("\x1b]8;;http://a.example\x1b\\link\x1b]8;;\x1b\\\n", "link\n");
  });

  it("shows incomplete sequences", () => {
    shows("\x1b]0;open\n\u009b2J\x0e\x1b\x1b[A[2J\n", "\\u001b]0;open\n\\u009b2J\\u000e\\u001b[2J\n");
  });

  it("is filtered, unlike a log in a file or pipe", () => {
    const [pipe, terminal] = [new PassThrough(), Object.assign(new PassThrough(), { isTTY: true })];
    for (const each of [pipe, terminal]) logOutput(each).write("a\x1b[2Jb");
    assert.deepEqual([`${pipe.read()}`, `${terminal.read()}`], ["a\x1b[2Jb", "ab"]);
  });
});
