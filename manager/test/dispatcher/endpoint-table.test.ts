import assert from "node:assert/strict";
import { seededRandom } from "@creel/shared";
import type { BackendChange } from "@creel/shared/gen/cluster/v1/dispatcher.ts";
import type { Balancer, Peer } from "@creel/shared/gen/engine/v1/network.ts";
import { EndpointTable } from "../../src/dispatcher/endpoint-table.ts";
import { ReceivedNetwork } from "../harness/agent.ts";

const balancer = (id: string, ...addresses: string[]): Balancer => ({
  id,
  networkId: "net",
  vip: "10.0.0.2",
  names: [id],
  backends: addresses.map((address) => ({ address, names: [] })),
  ports: [],
  pools: [],
});
const peer = (address: string, vtep: string): Peer => ({
  address,
  mac: "",
  vtep,
  node: false,
  key: Buffer.alloc(0),
  presharedKey: Buffer.alloc(0),
});

describe("dispatcher/endpoint-table", () => {
  it("sends the whole table first, then only changes", () => {
    const table = new EndpointTable("net", () => {});
    table.setBalancer(balancer("web", "10.0.0.3"));
    table.setPeers("t1", "n1", [peer("10.0.0.3", "192.0.2.1")]);
    const full = table.delta("n2", undefined)!;
    assert.equal(full.full, true);
    assert.deepEqual([full.set.length, full.setPeers.length], [1, 1]);
    assert.equal(table.delta("n1", undefined)!.setPeers.length, 0, "its own addresses are no peers");
    const seen = table.version;
    assert.equal(table.delta("n2", seen), undefined);
    table.setBalancer(balancer("web", "10.0.0.3"));
    assert.equal(table.delta("n2", seen), undefined, "the same again is no change");
    table.removeBalancer("web");
    table.setPeers("t1", "n1", []);
    const delta = table.delta("n2", seen)!;
    assert.deepEqual([delta.full, delta.remove, delta.removePeers], [false, ["web"], ["10.0.0.3"]]);
  });

  it("keeps an address that was reassigned to another owner", () => {
    const table = new EndpointTable("net", () => {});
    table.setPeers("old", "n1", [peer("10.0.0.3", "192.0.2.1")]);
    table.setPeers("new", "n2", [peer("10.0.0.3", "192.0.2.2")]);
    table.setPeers("old", "n1", []);
    assert.deepEqual(
      table.delta("n3", undefined)!.setPeers.map((peer) => peer.vtep),
      ["192.0.2.2"],
    );
  });

  it("sends deltas that always add up to the whole table", () => {
    const seed = Number(process.env.CREEL_TEST_SEED);
    const random = seededRandom(seed);
    const pick = (n: number) => Math.floor(random.next() * n);
    const table = new EndpointTable("net", () => {});
    const readers = ["n0", "n1", "n2"].map((node) => ({
      node,
      received: new ReceivedNetwork(),
      seen: undefined as number | undefined,
    }));
    const read = (reader: (typeof readers)[number]) => {
      // the first reader is of an older release
      const changes: BackendChange[] | undefined = reader === readers[0] ? undefined : [];
      const delta = table.delta(reader.node, reader.seen, changes);
      if (delta) reader.received.apply(delta, changes);
      reader.seen = table.version;
    };
    for (let step = 0; step < 20_000; step++) {
      const id = `s${pick(20)}`;
      const owner = `t${pick(50)}`;
      if (pick(4) === 0) table.removeBalancer(id);
      else table.setBalancer(balancer(id, ...[1, 2, 3, 4].filter(() => pick(2)).map((n) => `10.0.0.${n}`)));
      if (pick(3) === 0) table.setPeers(owner, "", []);
      else table.setPeers(owner, `n${pick(3)}`, [peer(`10.0.1.${pick(60)}`, `192.0.2.${pick(3)}`)]);
      // The third reader falls so far behind that the log no longer contains all its changes.
      if (pick(3) === 0) read(readers[pick(2)]!);
    }
    for (const reader of readers) {
      read(reader);
      const whole = new ReceivedNetwork();
      whole.apply(table.delta(reader.node, undefined)!);
      const sorted = (map: Map<string, unknown>) => [...map].sort(([a], [b]) => (a < b ? -1 : 1));
      assert.deepEqual(sorted(reader.received.balancers), sorted(whole.balancers), `seed ${seed}`);
      assert.deepEqual(sorted(reader.received.peers), sorted(whole.peers), `seed ${seed}`);
    }
  });
});
