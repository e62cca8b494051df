import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { showTransfer } from "../src/output/transfer.ts";

const ESC = "\x1b";
const bar = (sizes: string) => ({ progressDetail: { current: 1, total: 2 }, progress: `[==>  ]  ${sizes}` });
const PULL = [
  { status: "Pulling from library/debian", id: "12" },
  { status: "Pulling fs layer", progressDetail: {}, id: "aaa" },
  { status: "Pulling fs layer", progressDetail: {}, id: "bbb" },
  { status: "Downloading", ...bar("1MB/2MB"), id: "aaa" },
  { status: "Pull complete", progressDetail: {}, id: "aaa" },
  { status: "Pull complete", progressDetail: {}, id: "bbb" },
  { status: "Digest: sha256:1" },
];

async function shown(messages: object[], terminal: { columns: number; rows: number } | undefined) {
  let text = "";
  const write = (part: string) => {
    text += part;
    return true;
  };
  const output = { write, ...(terminal && { isTTY: true, ...terminal }) };
  const lines = messages.map((message) => `${JSON.stringify(message)}\r\n`);
  const failure = await showTransfer(Readable.from(lines), output).catch((error: Error) => error);
  return { text, failure };
}

/** Simulates the terminal's screen for output that moves the cursor up and clears the lines below. */
function screen(text: string): string[] {
  const lines: string[] = [];
  for (const part of text.replaceAll(`${ESC}[J`, "").split(`${ESC}[`)) {
    const [, up = "0", rest = ""] = /^(?:(\d+)A\r)?([\s\S]*)$/.exec(part)!;
    lines.splice(lines.length - Number(up));
    lines.push(...rest.replaceAll("\r", "").split("\n").slice(0, -1));
  }
  return lines;
}

describe("the progress of a pull", () => {
  it("is a line for each step where there is no terminal", async () => {
    const { text } = await shown(PULL, undefined);
    assert.deepEqual(text.trimEnd().split("\n"), [
      "12: Pulling from library/debian",
      "aaa: Pulling fs layer",
      "bbb: Pulling fs layer",
      "aaa: Pull complete",
      "bbb: Pull complete",
      "Digest: sha256:1",
    ]);
  });

  it("is a line for each layer on a terminal", async () => {
    const { text } = await shown(PULL, { columns: 120, rows: 24 });
    assert.match(text, /aaa: Downloading \[==> {2}\] {2}1MB\/2MB\n/);
    assert.deepEqual(screen(text), [
      "12: Pulling from library/debian",
      "aaa: Pull complete",
      "bbb: Pull complete",
      "Digest: sha256:1",
    ]);
    assert.match((await shown(PULL, { columns: 40, rows: 24 })).text, /aaa: Downloading 1MB\/2MB\n/);
  });

  it("never draws more lines than the terminal has", async () => {
    const layers = Array.from({ length: 50 }, (_, i) => ({
      status: "Waiting",
      progressDetail: {},
      id: `l${i}`,
    }));
    const { text } = await shown([...layers, { status: "Downloading", ...bar("1MB"), id: "l0" }], {
      columns: 120,
      rows: 10,
    });
    const drawn = screen(text);
    assert.equal(drawn.length, 9);
    assert.match(drawn.at(-1)!, /^l0: Downloading/);
  });

  it("fails with the daemon's error", async () => {
    const { failure } = await shown([PULL[0]!, { error: "no space left", errorDetail: {} }], undefined);
    assert.equal((failure as Error).message, "no space left");
  });
});
