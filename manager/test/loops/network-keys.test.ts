import assert from "node:assert/strict";
import { presharedKey } from "../../src/dispatcher/preshared-key.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, putNetwork } from "../support/specs.ts";

const HOUR = 3_600_000;

function encryptedCluster() {
  const sim = new Sim();
  sim.cluster();
  sim.nodes("n1", "n2", "n3");
  sim.settle();
  assert.deepEqual(sim.view.cluster().networkKeys, []);
  const network = aNetwork("w1", "private");
  sim.apply(putNetwork({ ...network, spec: { ...network.spec!, options: { encrypted: "" } } }));
  sim.settle();
  const keyOf = (a: string, b: string) =>
    presharedKey(sim.view.cluster().networkKeys, [a, b]).toString("hex");
  return { sim, keyOf };
}

describe("network keys", () => {
  it("differ for each pair of nodes, and change after twelve hours", () => {
    const { sim, keyOf } = encryptedCluster();
    const first = keyOf("n1", "n2");
    assert.equal(first.length, 64);
    assert.equal(keyOf("n2", "n1"), first);
    assert.notEqual(keyOf("n1", "n3"), first);
    sim.run(11 * HOUR, HOUR);
    assert.equal(keyOf("n1", "n2"), first);
    sim.run(2 * HOUR, HOUR);
    assert.notEqual(keyOf("n1", "n2"), first);
    assert.equal(sim.view.cluster().networkKeys.length, 1);
  });

  it("stay the same for a node that is down, until it is ready", () => {
    const { sim, keyOf } = encryptedCluster();
    const [withReady, withDown] = [keyOf("n1", "n2"), keyOf("n1", "n3")];
    sim.kill("n3");
    sim.run(40 * HOUR, HOUR);
    assert.notEqual(keyOf("n1", "n2"), withReady);
    assert.equal(keyOf("n1", "n3"), withDown);
    assert.equal(sim.view.cluster().networkKeys.length, 2);
    sim.revive("n3");
    sim.settle();
    assert.notEqual(keyOf("n1", "n3"), withDown);
    assert.equal(sim.view.cluster().networkKeys.length, 1);
  });
});
