import assert from "node:assert/strict";
import { labelGroups } from "@creel/shared/labels";
import { unlistedLabels } from "../src/roles/allow-list.ts";
import type { Scope } from "../src/roles/scope.ts";

// Only the stack's label depends on the user. Host names in a label's value have a grant, and a check of their own.
const isRefused = (name: string): boolean => unlistedLabels({} as Scope, { [name]: "x" }).length > 0;

describe("a deployer", () => {
  it("can set every label that the reference does not reserve for admins", () => {
    const rows = labelGroups().flatMap(({ labels }) => Object.entries(labels));
    assert.deepEqual(
      rows.map(([name]) => name).filter(isRefused),
      rows.filter(([, [meaning]]) => meaning.includes("Only an admin can set it")).map(([name]) => name),
    );
  });

  it("cannot set an unknown label of Creel's", () => assert.ok(isRefused("creel.backup.unknown")));
});
