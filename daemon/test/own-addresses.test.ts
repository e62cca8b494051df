import assert from "node:assert/strict";
import { syncBuiltinESMExports } from "node:module";
import os from "node:os";
import { followedAddresses, lostAddress } from "../src/cluster/address-changes.ts";
import { awaitsCarrier, localAddresses } from "../src/cluster/own-addresses.ts";
import { publicAddresses } from "../src/cluster/public-addresses.ts";

describe("a machine's own addresses", () => {
  it("are read from the routing tables, without those of neighbours and broadcasts", () => {
    const tables = `Main:
  +-- 10.0.0.0/24 2 0 2
     |-- 10.0.0.1
        /32 link UNICAST
     |-- 10.0.0.5
        /32 link UNICAST
        /32 host LOCAL
     |-- 10.0.0.255
        /32 link BROADCAST
  |-- 127.0.0.0
     /8 host LOCAL
  |-- 127.0.0.1
     /32 host LOCAL
`;
    assert.deepEqual(localAddresses(tables), ["10.0.0.5", "127.0.0.1"]);
  });

  it("need listing again only if a link other than a container bridge has no carrier", () => {
    const routes = [
      "Iface Destination Gateway Flags RefCnt Use Metric Mask",
      "eth1 0001000A 00000000 0001 0 0 0 00FFFFFF",
      "creel0 000011AC 00000000 0001 0 0 0 0000FFFF",
    ]
      .join("\n")
      .replaceAll(" ", "\t");
    const awaits = (address: string) =>
      awaitsCarrier([{ name: "eth0", address: "10.0.0.5" }], [address], routes);
    const addresses = ["10.0.0.5", "172.17.0.201", "169.254.0.1", "10.0.1.5", "172.18.0.1"];
    assert.deepEqual(addresses.filter(awaits), ["10.0.1.5", "172.18.0.1"]);
  });

  it("are polled without listing the interfaces each time, which blocks while containers start", () => {
    const held = [{ name: "lo", address: "127.0.0.1", siblings: [], follows: true }];
    const addresses = { listen: "0.0.0.0:2377", advertise: "127.0.0.1:2377", dataPath: "127.0.0.1", held };
    const { networkInterfaces } = os;
    let calls = 0;
    os.networkInterfaces = () => {
      calls++;
      return networkInterfaces();
    };
    syncBuiltinESMExports();
    try {
      for (let poll = 0; poll < 20; poll++) {
        publicAddresses();
        assert.equal(lostAddress(addresses) ?? followedAddresses(addresses), undefined);
      }
    } finally {
      os.networkInterfaces = networkInterfaces;
      syncBuiltinESMExports();
    }
    // other tests may give this machine an address meanwhile
    assert.ok(calls < 20, `${calls} calls`);
  });
});
