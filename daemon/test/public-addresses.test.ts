import assert from "node:assert/strict";
import { stableIpv6 } from "../src/cluster/public-addresses.ts";

describe("a node's public IPv6 address", () => {
  it("is neither local, temporary, deprecated nor a container network's", () => {
    const unfit = `fe800000000000000000000000000001 02 40 20 80     eth0
fd000000000000000000000000000001 02 40 00 80     eth0
20010db8000000000000000000000001 02 40 00 01     eth0
20010db8000000000000000000000002 02 40 00 20     eth0
20010db8000000000000000000000003 03 40 00 80  docker0
`;
    assert.equal(stableIpv6(unfit), undefined);
    assert.equal(
      stableIpv6(`${unfit}20010db8000000000000000000000004 02 40 00 00     eth0\n`),
      "2001:db8::4",
    );
  });
});
