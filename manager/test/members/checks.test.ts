import assert from "node:assert/strict";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { withMembers } from "@creel/shared/members";
import { checkMembers } from "../../src/members/checks.ts";
import { suitableRuleOf } from "../../src/scaling-rule.ts";
import { aService, aServiceSpec } from "../support/specs.ts";

const labels = { "creel.members": "true" };
const spec = (change: Partial<ServiceSpec> = {}) => withMembers(aServiceSpec("db", 3, { labels, ...change }));

describe("the leader's checks of members", () => {
  it("refuse wrong labels, unless the service has them from an earlier release", () => {
    const wrong = spec({ labels: { "creel.members": "3" } });
    assert.throws(() => checkMembers(wrong, undefined), /use true or false/);
    assert.match(checkMembers(wrong, aService("db", wrong)).join(), /db has no members: .*use true or false/);
  });

  it("refuse global services and scaling rules", () => {
    const global = spec({ mode: { $case: "global", value: {} } });
    assert.throws(() => checkMembers(global, undefined), /is for services with replicas/);
    const scaled = spec({ labels: { ...labels, "creel.scale.max": "5", "creel.scale.cpu": "50%" } });
    assert.throws(() => suitableRuleOf(scaled), /its members depend on each other/);
  });

  it("refuse a spec that an older release stored with the label but without members", () => {
    assert.throws(() => checkMembers(aServiceSpec("db", 3, { labels }), undefined), /an older release/);
  });
});
