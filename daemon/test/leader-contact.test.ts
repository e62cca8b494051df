import assert from "node:assert/strict";
import type { StoreView } from "@creel/manager";
import { type Clock, CreelError } from "@creel/shared";
import { LeaderContact } from "../src/dashboard/leader-contact.ts";

describe("the dashboard's contact with the leader", () => {
  it("trusts the state for a minute after a confirmation, and not before the first", async () => {
    let [now, hasLeader] = [0, false];
    const linearizableView = async () =>
      hasLeader ? ({} as StoreView) : Promise.reject(new CreelError("no_leader"));
    const contact = new LeaderContact({ linearizableView }, { now: () => now } as Clock);
    const stateAt = async (ms: number, leader: boolean) => {
      [now, hasLeader] = [ms, leader];
      await contact.confirm();
      return [contact.hasLeader, contact.isOutOfDate];
    };
    assert.deepEqual(await stateAt(0, false), [false, true]);
    assert.deepEqual(await stateAt(1_000, true), [true, false]);
    assert.deepEqual(await stateAt(60_999, false), [false, false]);
    assert.deepEqual(await stateAt(61_000, false), [false, true]);
    assert.deepEqual(await stateAt(62_000, true), [true, false]);
  });
});
