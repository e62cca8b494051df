import assert from "node:assert/strict";
import { setImmediate as turn } from "node:timers/promises";
import { createLogger } from "@creel/shared";
import type { ReachRequest } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { NodeConnector } from "@creel/shared/tls";
import { verdictOf } from "../../src/causes/verdict.ts";
import type { ControllerContext } from "../../src/controllers/controller.ts";
import { changeBefore } from "../../src/sites/last-change.ts";
import { portTrials } from "../../src/sites/port-trials.ts";
import { Cluster, service } from "../stacks/cluster.ts";
import { HandClock } from "../support/hand-clock.ts";

/** A service whose tasks listen on the ports 80 and 82. */
class Site extends Cluster {
  asked = 0;
  isSilent = false;

  constructor(failureAction = "pause") {
    super();
    this.giveProxies();
    const labels = { "creel.http.hosts": "shop.internal", "creel.http.port": "80" };
    this.service("w", service("web", "web:1", { labels, update: { parallelism: 1, failureAction } }).spec);
    this.run(20_000);
  }

  get web() {
    return this.view.service("w")!;
  }

  get verdict() {
    return verdictOf(this.view, this.web, this.now, { since: 0, timeoutMs: -1, failsWithRollback: "begun" });
  }

  label(labels: Record<string, string>): void {
    const { spec, meta } = this.web;
    this.request("updateService", {
      id: "w",
      version: meta!.version,
      spec: { ...spec, labels: { ...spec!.labels, ...labels } },
    });
    this.run(1_000);
  }

  async answer(): Promise<void> {
    const reach = async ({ checks }: ReachRequest) => {
      this.asked++;
      if (this.isSilent) throw new Error("no connection");
      return { obstacle: checks.every(({ port }) => [80, 82].includes(port)) ? "" : "it listens on port 80" };
    };
    const peers = { open: () => ({ calls: { reach }, [Symbol.dispose]() {} }) } as unknown as NodeConnector;
    const context: Partial<ControllerContext> = {
      view: () => this.view,
      propose: async (actions) => void this.apply(...actions),
      signal: new AbortController().signal,
      clock: new HandClock(),
      logger: createLogger("silent"),
    };
    await portTrials(peers).run(context as ControllerContext);
    await turn();
    this.settle();
  }
}

describe("an update that only leads a route to another port", () => {
  for (const action of ["pause", "continue"]) {
    it(`pauses with "${action}" if the tasks do not listen there, as does each update until that is mended`, async () => {
      const site = new Site(action);
      const tasks = site.live("w");
      for (const labels of [{ "creel.http.port": "81" }, { other: "label" }] as Record<string, string>[]) {
        site.label(labels);
        assert.equal(site.verdict.state, "converging");
        await site.answer();
        const { state, cause } = site.verdict;
        assert.deepEqual(
          [state, cause?.code, cause?.text],
          ["paused", "unreachable", "s_web.1 cannot be reached: it listens on port 80"],
        );
      }
      assert.match(changeBefore(site.view, site.web, site.now)?.text ?? "", /creel service rollback s_web$/);
      site.label({ "creel.http.port": "82" });
      await site.answer();
      assert.equal(site.verdict.state, "converged");
      assert.deepEqual(site.live("w"), tasks);
    });
  }

  it("is rolled back if its failure action says so, for long enough for Docker's client to see it", async () => {
    const site = new Site("rollback");
    site.label({ "creel.http.port": "81" });
    await site.answer();
    site.run(1_000);
    assert.equal(site.web.spec!.labels["creel.http.port"], "80");
    assert.match(
      site.web.updateStatus!.message,
      /^update rolled back as a task cannot be reached: it listens on port 80/,
    );
    site.run(3_000);
    assert.equal(site.web.updateStatus!.state, "rollback_started");
    site.run(1_000);
    assert.equal(site.web.updateStatus!.state, "rollback_completed");
  });

  it("does not wait for ever for nodes that do not answer", async () => {
    const site = new Site();
    site.isSilent = true;
    site.label({ "creel.http.port": "82" });
    await site.answer();
    assert.equal(site.verdict.state, "converging");
    site.run(30_000);
    assert.equal(site.verdict.state, "converged");
  });

  it("is the only change of labels for which tasks are asked", async () => {
    const site = new Site();
    site.label({ "creel.http.hosts": "other.internal", "creel.http.paths": "/a" });
    await site.answer();
    assert.deepEqual([site.asked, site.verdict.state], [0, "converged"]);
  });
});
