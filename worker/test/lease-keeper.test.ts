import assert from "node:assert/strict";
import { createLogger } from "@creel/shared";
import { Assignments } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import { Container } from "@creel/shared/gen/engine/v1/container.ts";
import { LeaseKeeper } from "../src/failover/lease-keeper.ts";
import type { LeasedContainer } from "../src/failover/lease-renewer.ts";
import { steppedClock } from "./stepped-clock.ts";

describe("the lease keeper", () => {
  function setUp() {
    const { clock, pass } = steppedClock();
    const container = Container.fromPartial({
      id: "db",
      state: { status: "running", shimDir: "/run/shim-1" },
      spec: { mounts: [{ type: "volume", source: "data" }] },
      mounts: [
        { type: "volume", source: "/volumes/data/_data", volumeName: "data" },
        { type: "bind", source: "/mnt/nfs" },
      ],
    });
    const world = {
      grants: true,
      lists: true,
      sets: true,
      terms: [] as number[],
      delegated: [] as LeasedContainer[],
    };
    const keeper = new LeaseKeeper({
      ports: {
        time: async () => clock.now(),
        renew: async () => ({ versions: world.grants ? { lease: 1 } : ({} as never), removed: [] }),
        set: async ({ term }) =>
          world.sets ? world.terms.push(term?.killAt ?? Infinity) : assert.fail("the engine hangs"),
        delegate: (each) => world.delegated.push(each),
      },
      engine: {
        containersWithLabel: async () => (world.lists ? [container] : assert.fail("the engine hangs")),
        inspectContainer: async () => container,
      },
      clock,
      logger: createLogger("fatal"),
      signal: new AbortController().signal,
    });
    const assign = (state: "held" | "revoked") =>
      keeper.assigned(
        Assignments.fromPartial({ leases: { leases: [{ id: "lease", volumes: ["data"], state }] } }),
      );
    assign("held");
    return { world, keeper, container, pass, assign };
  }

  it("tells the renewer the host paths of only the leased data", async () => {
    const { world, pass } = setUp();
    await pass(1_000);
    assert.partialDeepStrictEqual(world.delegated, [
      { shimDir: "/run/shim-1", task: { leaseIds: ["lease"] } },
    ]);
    assert.deepEqual(world.delegated[0]?.paths, ["/volumes/data/_data"]);
  });

  it("does not set an outdated grant over the renewer's, but does set a revocation", async () => {
    const { world, pass, assign } = setUp();
    await pass(1_000);
    world.lists = false;
    await pass(3_000);
    world.grants = false;
    await pass(60_000);
    world.lists = true;
    await pass(6_000);
    assert.deepEqual([world.terms, world.delegated.length], [[40_000], 1]);
    assign("revoked");
    await pass(1_000);
    assert.equal(world.terms.at(-1), 0);
  });

  it("sets an expired grant on a container that was restarted by hand", async () => {
    const { world, container, pass } = setUp();
    await pass(1_000);
    world.grants = false;
    await pass(60_000);
    world.terms = [];
    container.state.shimDir = "/run/shim-2";
    await pass(6_000);
    assert.deepEqual(world.terms, [40_000]);
  });

  it("sets no outdated grant as its first one", async () => {
    const { world, pass } = setUp();
    world.lists = false;
    await pass(1_000);
    world.grants = false;
    await pass(60_000);
    world.lists = true;
    await pass(6_000);
    assert.deepEqual(world.terms, []);
  });

  for (const sets of [true, false])
    it(`${sets ? "tells" : "does not tell"} the renewer of an extended term that the engine ${sets ? "has" : "has not"} set`, async () => {
      const { world, keeper, pass } = setUp();
      await pass(1_000);
      world.sets = sets;
      await keeper.extend();
      assert.equal(world.delegated.at(-1)?.term?.killAt, sets ? 601_000 : 41_000);
    });
});
