import assert from "node:assert/strict";
import { verdictOf } from "../../src/diagnostics/causes/verdict.ts";
import { changeBefore } from "../../src/features/network/sites/last-change.ts";
import { service } from "../stacks/cluster.ts";
import { ListeningCluster } from "../support/listening-cluster.ts";

/** A service whose tasks listen on the ports 80 and 82. */
class Site extends ListeningCluster {
  constructor(failureAction = "pause", isObserved = true) {
    super();
    if (isObserved) this.listens.set("web:1", { open: [80, 82] });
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
}

describe("an update that only changes a route's port", () => {
  it('pauses with "continue" if the tasks do not listen there, as does each update until that is fixed', () => {
    const site = new Site("continue");
    const tasks = site.live("w");
    for (const labels of [{ "creel.http.port": "81" }, { other: "label" }] as Record<string, string>[]) {
      site.label(labels);
      const { state, cause } = site.verdict;
      assert.deepEqual(
        [state, cause?.code, cause?.text],
        ["paused", "unreachable", "s_web.1 cannot be reached: it listens on port 80, 82, but not on port 81"],
      );
    }
    assert.match(changeBefore(site.view, site.web, site.now)?.text ?? "", /creel service rollback s_web$/);
    site.label({ "creel.http.port": "82" });
    assert.equal(site.verdict.state, "converged");
    assert.deepEqual(site.live("w"), tasks);
  });

  for (const action of ["pause", "rollback"])
    it(`is rolled back with "${action}", for long enough for Docker's client to see it`, () => {
      const site = new Site(action);
      site.label({ "creel.http.port": "81" });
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

  it("passes if the nodes do not report listeners", () => {
    const site = new Site("pause", false);
    site.label({ "creel.http.port": "81" });
    assert.equal(site.verdict.state, "converged");
  });
});
