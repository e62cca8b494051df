import assert from "node:assert/strict";
import { NodeDescription } from "@creel/shared/gen/cluster/v1/objects.ts";
import { UserDirectory } from "@creel/shared/gen/cluster/v1/users.ts";
import { write } from "@creel/shared/kind";
import { SERVICE_LIMITS } from "@creel/shared/kinds/owners";
import { DIRECTORY_ID, directoryOf, USERS } from "@creel/shared/kinds/users";
import { STACK_LABEL } from "@creel/shared/stack";
import { Sim } from "../support/sim.ts";
import { aServiceSpec, aTaskSpec } from "../support/specs.ts";

describe("the leader's migrations", () => {
  let sim: Sim;
  beforeEach(() => {
    sim = new Sim();
    sim.nodes("n1");
  });

  const deployers = (...stacks: string[]) => {
    const users = stacks.map((stack) => ({ name: stack, role: "deployer", stacks: [stack] }));
    sim.apply(write([USERS.put(UserDirectory.fromPartial({ id: DIRECTORY_ID, users }))]));
    sim.settle();
  };

  it("record once since when the objects of 0.3.0 have owners", () => {
    deployers("shop");
    const since = directoryOf(sim.view)?.ownersSince;
    assert.ok(since);
    sim.run(60_000);
    sim.nodes("n2");
    sim.settle();
    assert.equal(directoryOf(sim.view)?.ownersSince, since);
  });

  it("grant the deployers of 0.3.0 the driver volumes that they use, once all nodes report them", () => {
    const mounting = (stack: string, name: string, ...mounts: object[]) => {
      const container = {
        image: "base",
        mounts: mounts.map((each, i) => ({ type: "volume", target: `/${i}`, ...each })),
      };
      sim.service(
        name,
        aServiceSpec(name, 0, { labels: { [STACK_LABEL]: stack }, task: aTaskSpec({ container }) }),
      );
    };
    const bound = { readOnly: true, volumeOptions: { device: "/etc" } };
    const byName = ["shop_nfs", "shop_plain", "shop_host", "blog_nfs"].map((source) => ({ source }));
    mounting("blog", "blog_web", { source: "blog_nfs" });
    mounting("shop", "shop_agent", { source: "shop_host", ...bound }, { source: "shop_logs", ...bound });
    mounting("shop", "shop_web", ...byName, { source: "shop_films", readOnly: true });
    const volumes = { shop_nfs: "shop", shop_plain: "shop", shop_host: "shop" };
    sim.apply(write([SERVICE_LIMITS.put({ id: "shop_web", meta: undefined, volumes, onlyRead: [] })]));
    const granted = () => directoryOf(sim.view)?.users[0]?.grants?.volumes;
    deployers("shop");
    assert.equal(granted(), undefined);

    const report = (...withDriver: string[]) => {
      const { description, status } = sim.view.node("n1")!;
      sim.setNode("n1", status, NodeDescription.fromPartial({ ...description, volumeFacts: { withDriver } }));
      sim.settle();
    };
    report("shop_nfs", "shop_films", "shop_unused", "blog_nfs");
    assert.deepEqual(granted(), ["shop_films:ro", "shop_host:ro", "shop_nfs"]);
    assert.deepEqual(Object.keys(sim.view.of(SERVICE_LIMITS).get("shop_web")?.volumes ?? {}).sort(), [
      "shop_host",
      "shop_plain",
    ]);
    report("shop_plain");
    assert.deepEqual(granted(), ["shop_films:ro", "shop_host:ro", "shop_nfs"]);
    assert.deepEqual(sim.refusals, []);
  });
});
