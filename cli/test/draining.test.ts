import assert from "node:assert/strict";
import { applyAction } from "@creel/dashboard/server/actions";
import type { Node } from "@creel/shared/api/nodes";
import { Command } from "commander";
import type { Bind } from "../src/command.ts";
import { backendOf } from "../src/commands/dashboard/backend.ts";
import { update } from "../src/commands/node/nodes.ts";
import type { Context } from "../src/context.ts";
import { DaemonError } from "../src/error.ts";
import { drainBehindBalancer } from "../src/machines/balancers.ts";
import { waitUntilEmpty } from "../src/machines/draining.ts";
import type { Client } from "../src/rest/client.ts";
import { jumpingClock } from "./jumping-clock.ts";

const NODE = {
  ID: "n2",
  Version: { Index: 1 },
  Spec: { Labels: {}, Role: "worker", Availability: "active" },
  Description: { Hostname: "node2" },
  Status: { State: "ready" },
} as Node;

/** A manager of release 0.4.0, with a node behind a balancer. */
class Manager {
  now = 0;
  tasksEndAt = 0;
  updatedAt: number | undefined;
  /** The HTTP status with which the manager rejects pauses. */
  refusal: number | undefined;
  readonly pauses: { from: number; until: number }[] = [];
  readonly client = {
    clock: jumpingClock(this),
    call: async (route: string, request?: { body?: { Seconds: number } }) =>
      this.#answer(route, request?.body?.Seconds ?? 0),
  } as unknown as Client;

  #answer(route: string, seconds: number): unknown {
    if (route === "POST /creel/nodes/:id/drain") throw new DaemonError(404, "not found");
    if (route === "GET /nodes/:id") return NODE;
    if (route === "POST /nodes/:id/update") this.updatedAt = this.now;
    if (route === "GET /creel/routes/proxies") return [{ NodeID: NODE.ID, HasBalancer: true }];
    if (route === "GET /tasks")
      return [{ Status: { State: this.now < this.tasksEndAt ? "running" : "shutdown" } }];
    if (route !== "POST /creel/routes/pause") return [];
    if (this.refusal) throw new DaemonError(this.refusal, "refused");
    return this.pauses.push({ from: this.now, until: this.now + seconds * 1000 });
  }

  async update(...args: string[]): Promise<void> {
    const context = { client: this.client, print: () => {} } as unknown as Context;
    const bind: Bind =
      (action) =>
      async (...rest) =>
        await action(context, ...rest);
    const command = new Command();
    update(command, bind);
    await command.parseAsync([...args, "node2"], { from: "user" });
  }
}

describe("a drain by the client, behind a load balancer", () => {
  it("keeps the node paused for a long wait, but never more than 90 s ahead", async () => {
    const manager = new Manager();
    let drainedAt = 0;
    const drain = async () => (drainedAt = manager.now);
    await drainBehindBalancer(manager.client, NODE, 1_000_000, () => {}, drain);
    assert.equal(drainedAt, 1_000_000);
    let pausedUntil = 0;
    for (const { from, until } of manager.pauses) {
      assert.ok(from <= pausedUntil, `the node is ready before ${from}`);
      assert.ok(until - from <= 90_000, `a pause of ${until - from} ms`);
      pausedUntil = until;
    }
    assert.equal(pausedUntil, drainedAt);
  });

  it("waits also in the dashboard, unless its plan is stale", async () => {
    const manager = new Manager();
    const drain = (Version: number) =>
      applyAction(backendOf(manager.client), { Kind: "drain", ID: NODE.ID, Version });
    await assert.rejects(drain(0), /out of sequence/);
    assert.equal(manager.pauses.length, 0);
    await drain(1);
    assert.deepEqual([manager.pauses[0]?.from, manager.updatedAt], [0, 30_000]);
  });

  it("leaves no pause once the node is made active, even if it was never drained", async () => {
    const manager = new Manager();
    await manager.update("--label-add", "zone=a");
    assert.equal(manager.pauses.length, 0);
    await manager.update("--availability", "active");
    assert.deepEqual(manager.pauses, [{ from: 0, until: 0 }]);
  });

  it("can be undone on managers that do not support pauses", async () => {
    const manager = new Manager();
    for (manager.refusal of [404, 409, 501]) await manager.update("--availability", "active");
    manager.refusal = 500;
    await assert.rejects(manager.update("--availability", "active"), /refused/);
  });

  it("can wait until the node's tasks have stopped", async () => {
    const manager = new Manager();
    manager.tasksEndAt = 20_000;
    await assert.rejects(waitUntilEmpty(manager.client, NODE, 5_000), /node2 is drained, but /);
    await waitUntilEmpty(manager.client, NODE, 60_000);
    assert.ok(manager.now >= manager.tasksEndAt);
  });
});
