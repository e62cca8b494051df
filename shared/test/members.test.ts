import assert from "node:assert/strict";
import { STACK_LABEL } from "../src/docker/stack.ts";
import { type PolicySpec, validPolicyOf } from "../src/policy/mod.ts";
import { memberName } from "../src/services/members.ts";

const membersIn = (spec: PolicySpec) =>
  validPolicyOf({ ...spec, mode: { $case: "replicated", value: { replicas: 3 } } }, "members").members;
const read = (labels: Record<string, string>) =>
  membersIn({ labels: { "creel.members": "true", ...labels } });

describe("the labels of members", () => {
  it("are those of the service or its containers", () => {
    const task = { container: { labels: { "creel.members": "true" } } };
    assert.deepEqual(membersIn({ labels: {}, task }), { check: [], hasPrimary: false });
    assert.equal(membersIn({ labels: { "creel.members": "false" }, task }), undefined);
  });

  it("accept a check as a shell command or a list", () => {
    assert.deepEqual(read({ "creel.members.primary": "[ -e /p ]" }), {
      check: ["/bin/sh", "-c", "[ -e /p ]"],
      hasPrimary: true,
    });
    assert.deepEqual(read({ "creel.members.serving": '["/ask", "-q"]' }), {
      check: ["/ask", "-q"],
      hasPrimary: false,
    });
  });

  it("are rejected if invalid", () => {
    assert.throws(() => read({ "creel.members": "3" }), /must be true or false/);
    assert.throws(() => read({ "creel.members.leader": "x" }), /unknown label creel.members.leader/);
    assert.throws(() => read({ "creel.members.primary": " " }), /must be a command/);
    assert.throws(() => read({ "creel.members.primary": "a", "creel.members.serving": "b" }), /use either/);
    assert.throws(
      () => membersIn({ labels: { "creel.members.primary": "a" } }),
      /needs the label creel.members/,
    );
  });

  it("yield names without the stack prefix", () => {
    assert.equal(memberName("shop_db", { [STACK_LABEL]: "shop" }, 2), "db-2");
    assert.equal(memberName("shop_db", {}, 2), "shop_db-2");
  });
});
