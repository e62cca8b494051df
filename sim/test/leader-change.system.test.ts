import assert from "node:assert/strict";
import type { CreelError } from "@creel/shared";
import { NetworkSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { Machine } from "../src/machine.ts";
import { World } from "../src/world.ts";

describe("a request through a follower", () => {
  let world: World;
  let leader: Machine;
  let follower: Machine;

  beforeEach(async () => {
    world = new World(1, { managers: 3, workers: 0 });
    await world.setUp();
    await world.advance(10_000);
    leader = world.machines.find(({ manager }) => manager?.leading) ?? assert.fail();
    follower = world.machines.find((machine) => machine !== leader) ?? assert.fail();
  });
  afterEach(() => world.end());

  const send = (): Promise<CreelError | "ok"> =>
    (follower.manager ?? assert.fail())
      .control({
        kind: { $case: "createNetwork", value: { spec: NetworkSpec.fromPartial({ name: "back" }) } },
      })
      .then(
        () => "ok",
        (error) => error,
      );

  for (const fault of ["kill", "powerOff"] as const)
    it(`waits for the election if the leader is gone already: ${fault}`, async () => {
      leader[fault]();
      assert.equal(await world.waitFor(send(), 4_900), "ok");
      assert.ok(follower.manager?.view().networkByName("back"));
    });

  it("has an unknown outcome if the leader crashes before it replies", async () => {
    leader.manager?.onChange(({ networks }) => networks.size > 0 && leader.powerOff());
    const error = await world.waitFor(send(), 60_000);
    assert.ok(error && error !== "ok", "the request fails");
    assert.match(error.message, /the outcome is unknown/);
    assert.doesNotMatch(error.hint, /port/);
    assert.ok(world.view()?.networkByName("back"));
  });

  it("fails without a leader if no election succeeds", async () => {
    for (const machine of world.machines) if (machine !== follower) machine.kill();
    const error = await world.waitFor(send(), 60_000);
    assert.equal((error as CreelError).code, "no_leader");
  });
});
