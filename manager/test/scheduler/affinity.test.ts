import assert from "node:assert/strict";
import { Availability } from "@creel/shared/gen/cluster/v1/objects.ts";
import { policyOf } from "@creel/shared/policy";
import { STACK_LABEL } from "@creel/shared/stack";
import { whyService } from "../../src/diagnostics/why/service.ts";
import { planMoves } from "../../src/orchestration/scheduler/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNode, aServiceSpec, aTaskSpec, putNode } from "../support/specs.ts";

type Task = Parameters<typeof aTaskSpec>[0];

const GIB = 2 ** 30;
const on = (node: string): Task => ({ placement: { constraints: [`node.id==${node}`] } });

/** Three nodes, and services of the stack `shop`. */
class Shop extends Sim {
  constructor() {
    super();
    this.nodes("n1", "n2", "n3");
  }

  add(
    key: string,
    replicas: number,
    wishes: { near?: string; away?: string } = {},
    task: Task = {},
    stack = "shop",
  ): this {
    const labels = Object.entries(wishes).map(([kind, names]) => [`creel.affinity.${kind}`, names]);
    const options = {
      task: aTaskSpec(task),
      labels: { [STACK_LABEL]: stack, ...Object.fromEntries(labels) },
    };
    this.service(key, aServiceSpec(`${stack}_${key}`, replicas, options));
    return this;
  }

  placed(key: string): Record<string, number> {
    this.run(10_000);
    return this.perNode(key);
  }

  why(key: string): string {
    const { causes } = whyService({ view: this.view, now: this.now, sources: [] }, this.view.service(key)!);
    return causes.flatMap(({ code, text }) => (code === "affinity" ? text : [])).join("\n");
  }
}

describe("service affinity", () => {
  it("places replicas near another service, and spreads them over its nodes", () => {
    const sim = new Shop()
      .add("db", 2, {}, { placement: { constraints: ["node.id!=n2"] } })
      .add("web", 4, { near: "db" });
    assert.deepEqual(sim.placed("web"), { n1: 2, n3: 2 });
    assert.equal(sim.why("web"), "prefers to run near db, and all of its tasks do");
    assert.deepEqual(planMoves(sim.view, 10, sim.now), [], "a rebalance keeps them there");
  });

  it("places them away from it, and meets as many preferences as it can", () => {
    const sim = new Shop().add("db", 1, {}, on("n1")).add("cache", 3).add("batch", 1, {}, on("n3"));
    assert.deepEqual(sim.add("web", 2, { near: "cache", away: "db,batch" }).placed("web"), { n2: 2 });
  });

  for (const delay of [0, 1_000])
    it(`waits for a service that is created ${delay} ms later`, () => {
      const sim = new Shop().add("web", 2, { near: "db" });
      if (delay) sim.run(delay);
      assert.deepEqual(sim.add("db", 1, {}, on("n2")).placed("web"), { n2: 2 });
    });

  it("draws a later service to the one that names it, without concentrating its replicas", () => {
    const sim = new Shop().add("web", 1, { near: "db,api" }, on("n2"));
    assert.deepEqual(sim.placed("web"), { n2: 1 });
    assert.match(sim.why("web"), /near db, but its stack has no other service of that name/);
    assert.deepEqual(sim.add("db", 1).placed("db"), { n2: 1 });
    assert.deepEqual(sim.add("api", 3).placed("api"), { n1: 1, n2: 1, n3: 1 });
  });

  it("keeps both together through a drain", () => {
    const sim = new Shop().add("web", 2, { near: "db" }).add("db", 1);
    const [first = ""] = Object.keys(sim.placed("db"));
    sim.availability(first, Availability.AVAILABILITY_DRAIN);
    const [second = ""] = Object.keys(sim.placed("db"));
    assert.notEqual(second, first);
    assert.deepEqual(sim.placed("web"), { [second]: 2 });
  });

  it("never keeps a task from running, and says why it is not met", () => {
    const sim = new Shop().add("db", 1, {}, on("n1")).add("agent", 3);
    sim.add("web", 2, { near: "db" }, { reservations: { memoryBytes: 5 * GIB } });
    assert.equal(sim.placed("web").n1, 1);
    assert.equal(sim.live("web").filter(({ nodeId }) => nodeId).length, 2);
    assert.match(
      sim.why("web"),
      /^prefers to run near db, but runs on \S+: .*insufficient resources on 1 node/,
    );
    assert.equal(Object.keys(sim.add("batch", 1, { away: "agent" }).placed("batch")).length, 1);
    assert.match(sim.why("batch"), /away from agent, but runs on \S+: every node runs agent$/);
  });

  it("moves no running task, and names the command that does", () => {
    const sim = new Shop().add("db", 1, {}, on("n1")).add("web", 1, { near: "db" });
    sim.placed("web");
    assert.deepEqual(sim.add("db", 1, {}, on("n2")).placed("db"), { n2: 1 });
    assert.deepEqual(sim.placed("web"), { n1: 1 });
    assert.match(sim.why("web"), /service update --force shop_web/);
    assert.deepEqual(sim.add("web", 1, { near: "db" }, { forceUpdate: 1 }).placed("web"), { n2: 1 });
  });

  it("yields to spread preferences, and decides between zones that are alike", () => {
    const sim = new Shop();
    for (const [id, zone] of [
      ["a1", "a"],
      ["a2", "a"],
      ["b1", "b"],
      ["b2", "b"],
    ] as const) {
      const node = aNode(id);
      sim.apply(putNode({ ...node, spec: { ...node.spec!, labels: { zone } } }));
    }
    const placement = {
      spread: ["node.labels.zone"],
      constraints: ["node.id!=n1", "node.id!=n2", "node.id!=n3"],
    };
    sim.add("db", 1, {}, on("b1"));
    assert.deepEqual(sim.add("one", 1, { near: "db" }, { placement }).placed("one"), { b1: 1 });
    assert.deepEqual(sim.add("web", 4, { near: "db" }, { placement }).placed("web"), { a1: 1, a2: 1, b1: 2 });
    assert.match(sim.why("web"), /its spread preferences come first$/);
  });

  it("ignores the services of other stacks", () => {
    const sim = new Shop().add("db", 1, {}, on("n1"), "blog").add("web", 3, { near: "blog_db" });
    assert.deepEqual(sim.placed("web"), { n1: 1, n2: 1, n3: 1 });
  });

  it("rejects contradicting labels, and reports those of a global service", () => {
    const labels = { "creel.affinity.near": "db" };
    const [error] = policyOf({ labels: { ...labels, "creel.affinity.away": "api,db" } }).issues;
    assert.deepEqual([error?.kind, error?.text.endsWith("both name db")], ["error", true]);
    const [unused] = policyOf({ name: "agent", labels, mode: { $case: "global", value: {} } }).issues;
    assert.match(unused?.text ?? "", /runs on every node, so creel.affinity.near has no effect/);
  });
});
