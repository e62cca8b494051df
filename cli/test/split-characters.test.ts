import assert from "node:assert/strict";
import { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { lineSink } from "../src/commands/service/logs.ts";
import { jsonLines } from "../src/rest/client.ts";

const TEXT = "größe 日本 🙂";
const byteByByte = (text: string) => Readable.from([...Buffer.from(text)].map((byte) => Buffer.of(byte)));

describe("a UTF-8 character that is split between two chunks", () => {
  it("is preserved in a stream of JSON lines", async () => {
    assert.deepEqual(await Array.fromAsync(jsonLines(byteByByte(`"${TEXT}"\n`))), [TEXT]);
  });

  it("is preserved in a service's logs", async () => {
    const lines: string[] = [];
    await pipeline(
      byteByByte(`${TEXT}\n`),
      lineSink(async (line) => void lines.push(line)),
    );
    assert.deepEqual(lines, [TEXT]);
  });
});
