import assert from "node:assert/strict";
import type { Machine } from "../src/machines/machine.ts";
import { restartNodeSafely } from "../src/machines/rolling.ts";
import type { Client } from "../src/rest/client.ts";
import { jumpingClock } from "./jumping-clock.ts";

describe("a rolling reboot", () => {
  it("keeps the node out of DNS while it waits for a database member that failed during the DNS wait", async () => {
    const time = { now: 0 };
    let pausedUntil = 0;
    const lapses: number[] = [];
    const missingMember = {
      Kind: "service",
      Name: "db",
      MissingMembers: { NodeIDs: ["n2"], Text: "one is down" },
    };
    const cluster = {
      clock: jumpingClock(time),
      async *lines() {
        yield { Services: time.now > 10_000 && time.now < 240_000 ? [missingMember] : [] };
      },
      async call(route: string, request?: { body: { Seconds: number } }) {
        if (route === "GET /creel/nodes/:id/dns")
          return { LimitSeconds: 180, Waiting: time.now < 60_000 ? "of the TTL" : "" };
        if (route !== "POST /creel/routes/pause") return [];
        if (time.now > pausedUntil) lapses.push(time.now);
        pausedUntil = time.now + request!.body.Seconds * 1000;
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
    assert.ok(time.now >= 240_000 && time.now < pausedUntil);
    assert.deepEqual(lapses, []);
  });
});
