import assert from "node:assert/strict";
import type { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { withMembers } from "@creel/shared/members";
import { admit } from "../../src/features/services/policy/admission.ts";
import { aService, aServiceSpec } from "../support/specs.ts";

const labels = { "creel.members": "true" };
const spec = (change: Partial<ServiceSpec> = {}) => withMembers(aServiceSpec("db", 3, { labels, ...change }));

describe("the leader's checks of members", () => {
  it("reject invalid labels, unless an earlier release accepted them", () => {
    const wrong = spec({ labels: { "creel.members": "3" } });
    assert.throws(() => admit(wrong, undefined), /must be true or false/);
    assert.doesNotThrow(() => admit(wrong, aService("db", wrong)));
  });

  it("reject global services and scaling rules", () => {
    const global = spec({ mode: { $case: "global", value: {} } });
    assert.throws(() => admit(global, undefined), /is for services with replicas/);
    const scaled = spec({ labels: { ...labels, "creel.scale.max": "5", "creel.scale.cpu": "50%" } });
    assert.throws(() => admit(scaled), /its members depend on each other/);
  });

  it("reject a spec that an older release stored with the label but without members", () => {
    assert.throws(() => admit(aServiceSpec("db", 3, { labels }), undefined), /an older release/);
  });
});
