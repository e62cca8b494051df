import assert from "node:assert/strict";
import { Readable } from "node:stream";
import type { Client } from "../src/rest/client.ts";
import { lastLogLines } from "../src/rest/task-logs.ts";

describe("the excerpt of a failed task's log", () => {
  it("has no colour codes", async () => {
    const log = Readable.from(["\x1b[31;1mERROR\x1b[39m no such table\r\n\x1b[0m"]);
    const headers = { "content-type": "application/vnd.docker.raw-stream" };
    const client = { open: async () => Object.assign(log, { headers }) } as unknown as Client;
    assert.deepEqual(await lastLogLines({ client }, "id", "web"), [
      "The last lines of web:",
      "  | ERROR no such table",
    ]);
  });
});
