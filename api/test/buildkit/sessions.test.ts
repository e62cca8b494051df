import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { type Clock, type PromiseClient, systemClock } from "@creel/shared";
import { type BuildsServer, OpenSessionRequest } from "@creel/shared/gen/engine/v1/build.ts";
import { Sessions } from "../../src/buildkit/sessions.ts";

describe("a build that waits for its session", () => {
  it("gets the error of a build node that is slow to fail", async () => {
    const fastClock: Clock = { ...systemClock, after: (_ms, fn) => systemClock.after(1, fn) };
    const openSession = () => delay(30).then(() => Promise.reject(new Error("node2 is unavailable")));
    const sessions = new Sessions({ openSession } as unknown as PromiseClient<BuildsServer>, fastClock);
    await Promise.all([
      assert.rejects(sessions.wait("a", new AbortController().signal), /node2 is unavailable/),
      assert.rejects(sessions.open(OpenSessionRequest.fromPartial({ id: "a" })), /node2 is unavailable/),
    ]);
  });
});
