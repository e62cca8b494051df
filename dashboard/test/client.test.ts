import assert from "node:assert/strict";
import { duplexPair } from "node:stream";
import type { Clock } from "@creel/shared/clock";
import { clientOver } from "../server/client.ts";

describe("the API client of a login", () => {
  it("ends its open calls when the login ends, and opens no more", async () => {
    const revoked = new AbortController();
    let connections = 0;
    const connect = () => {
      connections++;
      return duplexPair()[0];
    };
    const client = clientOver(connect, {} as Clock, revoked.signal);
    const open = [
      client.call("GET /services"),
      client.call("GET /services", { signal: new AbortController().signal }),
    ];
    revoked.abort();
    await Promise.all(open.map((call) => assert.rejects(call, { name: "AbortError" })));
    await assert.rejects(client.call("GET /services"), { status: 403 });
    assert.equal(connections, 2);
  });
});
