import assert from "node:assert/strict";
import { networkInterfaces } from "node:os";
import { managerAddress, resolveAddresses } from "../src/cluster/addresses.ts";

describe("a node's addresses in a cluster", () => {
  /** Omits the fields that only serve to track address changes. */
  const resolve = (listenAddr: string, advertiseAddr = "", dataPathAddr = "") => {
    const all = resolveAddresses({ listenAddr, advertiseAddr, dataPathAddr }, new Set());
    const { held: _, machine: __, ...addresses } = all;
    return addresses;
  };

  it("are completed with defaults", () => {
    assert.deepEqual(resolve("0.0.0.0:7000", "127.0.0.1"), {
      listen: "0.0.0.0:7000",
      advertise: "127.0.0.1:7000",
      dataPath: "127.0.0.1",
    });
    const { own: _, ...translated } = resolve("127.0.0.1", "", "10.1.2.3");
    assert.deepEqual(translated, {
      listen: "127.0.0.1:2377",
      advertise: "127.0.0.1:2377",
      dataPath: "10.1.2.3",
    });
    assert.equal(resolve("", "203.0.113.7").dataPath, "203.0.113.7");
    assert.equal(resolve("lo:1", "lo:2").advertise, "127.0.0.1:2");
    assert.equal(managerAddress("10.0.0.1"), "10.0.0.1:2377");
  });

  it("are rejected if they are invalid", () => {
    assert.throws(() => resolve("a:b:c"), { message: /invalid listen-addr/ });
    assert.throws(() => resolve("127.0.0.1:0"), { message: /port 0/ });
    assert.throws(() => resolve("", "0.0.0.0"), { message: /non-zero/ });
    assert.throws(() => resolve("", "nosuchif0"), { message: /could not find the system's IP address/ });
  });

  it("are not guessed from addresses of the engine's own bridges", () => {
    const all = Object.values(networkInterfaces()).flatMap((each) =>
      (each ?? []).map(({ address }) => address),
    );
    const none = () =>
      resolveAddresses({ listenAddr: "", advertiseAddr: "", dataPathAddr: "" }, new Set(all));
    assert.throws(none, { message: /specify one with --advertise-addr/ });
  });
});
