import assert from "node:assert/strict";
import type { Machine } from "../src/machines/machine.ts";
import { restartNodeSafely } from "../src/machines/rolling.ts";
import type { Client } from "../src/rest/client.ts";

describe("a rolling reboot", () => {
  it("keeps the node out of DNS while it waits for a database member that failed during the DNS wait", async () => {
    let [now, pausedUntil] = [0, 0];
    const lapses: number[] = [];
    const missingMember = {
      Kind: "service",
      Name: "db",
      MissingMembers: { NodeIDs: ["n2"], Text: "one is down" },
    };
    const cluster = {
      clock: {
        now: () => now,
        after: (ms: number, run: () => void) => {
          const timer = setImmediate(() => {
            now += ms;
            run();
          });
          return { cancel: () => clearImmediate(timer) };
        },
      },
      async *lines() {
        yield { Services: now > 10_000 && now < 240_000 ? [missingMember] : [] };
      },
      async call(route: string, request?: { body: { Seconds: number } }) {
        if (route === "GET /creel/nodes/:id/dns")
          return { LimitSeconds: 180, Waiting: now < 60_000 ? "of the TTL" : "" };
        if (route !== "POST /creel/routes/pause") return [];
        if (now > pausedUntil) lapses.push(now);
        pausedUntil = now + request!.body.Seconds * 1000;
        return {};
      },
    } as unknown as Client;
    const context = {
      verb: "reboot",
      options: {},
      cluster,
      machine: {} as Machine,
      nodeId: "n2",
      report() {},
    } as const;
    await assert.rejects(
      restartNodeSafely(context, () => Promise.reject(new Error("rebooting"))),
      /rebooting/,
    );
    assert.ok(now >= 240_000 && now < pausedUntil);
    assert.deepEqual(lapses, []);
  });
});
