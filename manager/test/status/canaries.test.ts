import assert from "node:assert/strict";
import { Deployment } from "@creel/shared/gen/cluster/v1/stacks.ts";
import { write } from "@creel/shared/kind";
import { DEPLOYMENTS } from "@creel/shared/kinds/deployment";
import { FEATURES } from "../../src/all-features.ts";
import { risksOf } from "../../src/diagnostics/status/risks.ts";
import { Cluster } from "../stacks/cluster.ts";

const DAY_MS = 86_400_000;

describe("a canary in the status", () => {
  function risksAfter(ms: number, canary: object = {}, more: object = {}): string[] {
    const cluster = new Cluster();
    const deployment = Deployment.fromPartial({
      ...{ id: "s/2", stack: "s", number: 2, state: "running", ...more },
      canary: { percent: 0, servedPercent: 0, since: 1_000, ...canary },
    });
    cluster.apply(write([DEPLOYMENTS.put(deployment)]));
    return risksOf(cluster.view, FEATURES, 1_000 + ms)
      .filter(({ Kind }) => Kind === "forgotten-canary")
      .map(({ Summary }) => Summary);
  }

  it("is a risk after a day", () => {
    assert.deepEqual(risksAfter(DAY_MS - 1), []);
    assert.match(risksAfter(DAY_MS).join(), /^deployment 2 of s has been a canary for 24 hours/);
  });

  it("is no risk before it has visitors, or once it is promoted or has ended", () => {
    assert.deepEqual(risksAfter(2 * DAY_MS, { since: 0, servedPercent: undefined }), []);
    assert.deepEqual(risksAfter(2 * DAY_MS, { promotedAt: 2_000 }), []);
    assert.deepEqual(risksAfter(2 * DAY_MS, {}, { state: "failed", endedAt: 2_000 }), []);
  });
});
