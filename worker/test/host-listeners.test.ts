import assert from "node:assert/strict";
import { sleep } from "@creel/shared";
import { HostListener } from "@creel/shared/gen/engine/v1/network.ts";
import { latestListeners } from "../src/engine/host-listeners.ts";
import { steppedClock } from "./stepped-clock.ts";

describe("the ports of a host's programs", () => {
  it("are the last known ones while the engine is slow or fails", async () => {
    const { clock, pass } = steppedClock();
    const replies = [{ ms: 5_000, port: 22 }, { ms: 100, port: 25 }, { ms: 5_000, port: 80 }, { ms: 0 }];
    const listeners = latestListeners(async () => {
      const { ms, port } = replies.shift()!;
      await sleep(clock, ms);
      if (!port) throw new Error("timeout");
      return [HostListener.fromPartial({ port })];
    }, clock);
    const ports = [];
    while (replies.length > 0) {
      const [[listener]] = await Promise.all([listeners(), pass(6_000)]);
      ports.push(listener?.port);
    }
    assert.deepEqual(ports, [22, 25, 25, 80]);
  });
});
