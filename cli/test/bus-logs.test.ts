import assert from "node:assert/strict";
import { Readable } from "node:stream";
import type { Received } from "@creel/bus";
import { selectEntries } from "../src/bus/logs.ts";
import type { LogOptions } from "../src/options/logs.ts";

const [OLD, NEW] = ["2020-01-01T00:00:00.000000000Z", "2999-01-01T00:00:00.000000000Z"];

/** A message with one entry for each letter. */
function message(letters: string, time: string, isPast: boolean): Received {
  const body = [...letters].map((log) => `${JSON.stringify({ log, stream: "stdout", time })}\n`).join("");
  return { subject: "creel.c.logs.web.1", body, isPast };
}

async function selected(messages: Received[], o: LogOptions): Promise<string> {
  return (await Array.fromAsync(selectEntries(Readable.from(messages), o), ({ log }) => log)).join("");
}

describe("creel logs --bus", () => {
  it("joins the parts of a long line, also between the lines of other tasks", async () => {
    const part = (slot: number, log: string): Received => ({
      subject: `creel.c.logs.web.${slot}`,
      body: `${JSON.stringify({ log, stream: "stdout", time: OLD })}\n`,
      isPast: true,
    });
    const long = "x".repeat(16384);
    const messages = [part(1, long), part(2, "b\n"), part(1, long), part(1, "end\n"), part(2, long)];
    const lines = (tail: string) =>
      Array.fromAsync(selectEntries(Readable.from(messages), { tail }), ({ log }) => log);
    assert.deepEqual(await lines("all"), ["b\n", `${long}${long}end\n`, long]);
    assert.deepEqual(await lines("2"), [`${long}${long}end\n`, long]);
  });
});

describe("creel logs --bus --tail", () => {
  const history = [message("abc", OLD, true), message("def", OLD, false)];
  const burst = [message("gh", NEW, false), message("ij", NEW, true), message("kl", NEW, false)];

  for (const [tail, expected] of Object.entries({ 0: "", 4: "cdef", 9: "abcdef", all: "abcdef" }))
    it(`prints ${tail} lines of the history, and all new lines`, async () => {
      assert.equal(await selected(history, { tail }), expected);
      assert.equal(await selected([...history, ...burst], { tail, follow: true }), `${expected}ghijkl`);
    });

  it("limits a history that is a single message", async () => {
    assert.equal(await selected(history.slice(1), { tail: "1" }), "f");
  });

  it("prints all new lines after an empty history", async () => {
    assert.equal(await selected(burst, { tail: "1", follow: true }), "ghijkl");
  });
});
