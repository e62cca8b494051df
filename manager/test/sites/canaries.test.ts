import assert from "node:assert/strict";
import { sharedDomains } from "../../src/features/sites/canaries.ts";

describe("the domain of a canary's cookie", () => {
  const rows: [string[], string[]][] = [
    [["shop.example", "shop.example"], []],
    [["shop.example", "api.shop.example", "other.example"], ["shop.example"]],
    [["www.shop.co.uk", "api.shop.co.uk"], ["shop.co.uk"]],
    [["*.eu.shop.example"], ["eu.shop.example"]],
    [["*", "*.internal", "localhost", "10.0.0.1", "10.1.0.1"], []],
  ];
  for (const [hosts, domains] of rows)
    it(`is ${domains[0] ?? "absent"} for ${hosts.join(", ")}`, () => {
      assert.deepEqual(sharedDomains(hosts), domains);
    });
});
