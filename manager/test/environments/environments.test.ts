import assert from "node:assert/strict";
import { RemoveStack } from "@creel/shared/gen/cluster/v1/procedures.ts";
import type { StackSource } from "@creel/shared/gen/cluster/v1/stack_records.ts";
import { Deploy } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { deploymentsOf } from "@creel/shared/kinds/deployment";
import { STACK_LABEL } from "@creel/shared/stack";
import { report } from "../procedures/support.ts";
import { Cluster, service } from "../stacks/cluster.ts";

const CHECKOUT = { repository: "git/shop", files: ["compose.yaml"], sharing: { names: [] } };
const [PRODUCTION, STAGING] = ["production", "staging"].map((environment) => ({
  ...CHECKOUT,
  project: "shop",
  environment,
}));

function specOf(stack: string, source: string, mount: object = {}) {
  const labels = { [STACK_LABEL]: stack };
  const mounts = [{ type: "volume", source, target: "/data", volumeLabels: labels, ...mount }];
  return service("web", "web:1", { name: `${stack}_web`, labels, container: { mounts } }).spec;
}

describe("environments on the leader", () => {
  let cluster: Cluster;
  function up(
    stack: string,
    source: Partial<StackSource> | undefined,
    volume: string,
    mount = {},
    more: Partial<Deploy> = {},
  ): void {
    const content = { services: [{ spec: specOf(stack, volume, mount) }] };
    cluster.request(
      "deploy",
      Deploy.fromPartial({ stack, content, record: { source }, probation: 0, ...more }),
    );
    cluster.run(30_000);
    assert.equal(deploymentsOf(cluster.view, stack).at(-1)?.state, "completed");
  }
  function down(stack: string, target?: RemoveStack["target"]): void {
    cluster.request("removeStack", RemoveStack.fromPartial({ stack, target }));
    cluster.run(5_000);
  }
  const TAKEN = /would share resources with production: the volume uploads/;
  beforeEach(() => {
    cluster = new Cluster();
    up("s", PRODUCTION, "uploads");
    report(cluster, cluster.running("web")[0]?.nodeId ?? "", { uploads: "s" });
  });

  it("isolate their volumes from the project's other stacks, even while they are down", () => {
    for (const _ of ["up", "down"]) {
      assert.throws(() => up("t", STAGING, "uploads"), TAKEN);
      assert.throws(() => up("t", CHECKOUT, "uploads", { volumeLabels: {} }), TAKEN);
      assert.throws(() => up("t", undefined, "uploads"), TAKEN);
      down("s");
    }
    up("s", PRODUCTION, "uploads");
  });

  it("isolate their volumes from rollbacks and single services", () => {
    up("t", { ...STAGING, sharing: { names: ["uploads"] } }, "uploads");
    up("t", STAGING, "own", {}, { acceptLosses: ["data:uploads:own"] });
    assert.throws(
      () => cluster.request("deploy", Deploy.fromPartial({ stack: "t", acceptLosses: ["data:own:uploads"] })),
      TAKEN,
    );
    assert.throws(
      () => cluster.request("createService", { spec: { ...specOf("t", "uploads"), name: "t_run" } }),
      TAKEN,
    );
    const { id, meta } = cluster.view.serviceByName("t_web") ?? assert.fail();
    assert.throws(
      () => cluster.request("updateService", { id, version: meta?.version, rollback: true }),
      TAKEN,
    );
  });

  it("allow external and read-only use, older clients, and what a stack uses already", () => {
    up("backup", { ...CHECKOUT, repository: "git/tools" }, "uploads", { volumeLabels: {} });
    up("report", CHECKOUT, "uploads", { readOnly: true });
    up("t", { ...STAGING, sharing: undefined }, "uploads");
    const acceptLosses = ["data:uploads@/data:uploads@/other"];
    up("t", STAGING, "uploads", { target: "/other" }, { acceptLosses });
  });

  it("must be named, until a deployment resets that", () => {
    up("s", CHECKOUT, "uploads");
    assert.throws(() => down("s", { inferred: true }), /stack s is the environment production/);
    assert.throws(() => down("s", { inferred: false, environment: "staging" }), /production, not staging/);
    const target = { inferred: true };
    assert.throws(() => up("s", CHECKOUT, "uploads", {}, { target }), /is the environment production/);
    up("s", CHECKOUT, "uploads", {}, { target, resetEnvironment: true });
    down("s", target);
    assert.deepEqual(cluster.view.services(), []);
  });
});
