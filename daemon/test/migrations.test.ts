import assert from "node:assert/strict";
import { lostAddress } from "../src/cluster/address-changes.ts";
import { withHeldAddresses } from "../src/cluster/migrations.ts";

describe("the migrations of a node's membership", () => {
  it("let addresses of 0.3.0 follow changes if they are alone on their interface", () => {
    const address = "203.0.113.7";
    const stored = { listen: "0.0.0.0:2377", advertise: `${address}:2377`, dataPath: address };
    const follows = (...all: string[]) =>
      withHeldAddresses(
        stored,
        all.map((each) => ({ name: "eth0", address: each })),
      ).held?.map((each) => each.follows);
    assert.deepEqual(follows(address), [true]);
    assert.deepEqual(follows("203.0.113.8", address), [false]);
    assert.equal(
      lostAddress(withHeldAddresses(stored, [])),
      address,
      "one that is lost already stays a problem",
    );
  });
});
