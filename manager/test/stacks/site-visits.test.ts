import assert from "node:assert/strict";
import { SiteVisits } from "../../src/features/deployment/stacks/probes/site-visits.ts";

describe("the first errors of a site's visitors", () => {
  for (const [then, requests, errors, kind] of [
    ["they go on", 65, 15, "final"],
    ["requests succeed again", 65, 3, undefined],
    ["nobody else comes", 53, 3, undefined],
  ] as const)
    it(`extend the probation, and ${kind ? "fail" : "pass"} it if ${then}`, () => {
      const visits = new SiteVisits();
      visits.add([["nginx", { requests: 50, errors: 0 }]], "before", 0);
      visits.add([["nginx", { requests: 53, errors: 3 }]], "after", 1_000);
      assert.equal(visits.evaluate(1_000, "listening", false)?.kind, "ongoing");
      visits.add([["nginx", { requests, errors }]], "after", 11_000);
      assert.equal(visits.evaluate(11_000, "listening", false)?.kind, kind);
    });
});
