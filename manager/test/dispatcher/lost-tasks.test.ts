import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { TryPathsReply } from "@creel/shared/gen/cluster/v1/control.ts";
import { Lease } from "@creel/shared/gen/cluster/v1/failover.ts";
import {
  Availability,
  NodeState,
  RootCa,
  type ServiceSpec,
  TaskState,
} from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { LEASES } from "@creel/shared/kinds/failover";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { Endpoints } from "../../src/dispatcher/endpoints.ts";
import { adoptVolume } from "../../src/features/data/volumes/requests.ts";
import { reportOf } from "../../src/features/network/connectivity/prober.ts";
import { withReachability } from "../../src/features/network/connectivity/reachability.ts";
import { RoutingTable } from "../../src/features/network/sites/table.ts";
import { usesAddresses } from "../../src/orchestration/loops/kept-addresses.ts";
import { type LostTaskVerdict, lostTaskVerdict } from "../../src/orchestration/loops/lost-tasks.ts";
import { type NodeCondition, nodeCondition } from "../../src/state/node-condition.ts";
import { occupiesNode } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aNetwork, aNode, aServiceSpec, aTaskSpec, putNetwork, putNode } from "../support/specs.ts";

function spec({ name = "app", volume = "data", image = "app:1", replicas = 1, labels = {}, task = {} } = {}) {
  const mounts = volume ? [{ type: "volume", source: volume, target: "/data" }] : [];
  return aServiceSpec(name, replicas, {
    labels: { "creel.http.hosts": `${name}.example`, "creel.http.port": "80", ...labels },
    task: aTaskSpec({ container: { image, mounts }, networks: [{ target: "net" }], ...task }),
  });
}

/** Services that have started on n1, and where the traffic of `app` has gone after each change. */
class Cluster extends Sim {
  readonly seen: string[] = [];
  readonly #endpoints = new Endpoints();
  readonly #routing = new RoutingTable();

  constructor(...specs: ServiceSpec[]) {
    super();
    this.onApply = (view, changed) => {
      this.#endpoints.apply(changed, view);
      this.#routing.apply(changed, view);
      this.#look();
    };
    this.cluster();
    this.apply(putNode(aNode("n1", { dataPathAddr: "192.0.2.1" })), putNetwork(aNetwork("net", "net")));
    for (const each of specs) this.service(each.name, each);
    this.run(20_000);
    this.apply(putNode(aNode("n2", { dataPathAddr: "192.0.2.2" })));
    this.seen.splice(0, this.seen.length - 1);
  }

  #table() {
    return this.#endpoints.table("net")?.delta("client", undefined);
  }

  #look(): void {
    const backends = this.#table()?.set.find(({ id }) => id === "app")?.backends ?? [];
    const tasks = this.view
      .recordsOfService("app")
      .filter(
        (task) =>
          occupiesNode(task) &&
          usesAddresses(task) &&
          backends.some(({ address }) => address === task.attachments()[0]?.address),
      );
    const route = this.#routing.entries.get("backends/app")?.kind;
    const proxied = route?.$case === "backends" ? route.value.tasks.map(({ id }) => id) : [];
    assert.deepEqual([proxied, backends.length], [tasks.map(({ id }) => id).sort(), tasks.length]);
    const state = tasks.map(({ nodeId }) => nodeId).join() || "none";
    if (this.seen.at(-1) !== state) this.seen.push(state);
  }

  /** Whether open connections to tasks on n1 are kept. */
  get keepsConnections(): boolean {
    return this.#table()!.setPeers.some(({ vtep }) => vtep === "192.0.2.1");
  }

  loseN1(): this {
    this.kill("n1");
    this.run(20_000);
    return this;
  }

  ping(isAnswered: boolean): void {
    const overlay = [{ dataPathAddr: "192.0.2.1", mtu: 1450, passed: isAnswered ? 1450 : 0 }];
    const reports = [
      reportOf(this.view.node("n2")!, this.view.nodes(), TryPathsReply.fromPartial({ overlay })),
    ];
    const troubles = withReachability([], this.view, { reports, silent: [] }, this.now);
    this.apply(write(troubles.map((trouble) => NODE_PROBLEMS.put(trouble))));
  }

  reconnect(): void {
    const survivors = { taskIds: this.view.recordsOnNode("n1").map(({ id }) => id) };
    this.setNode("n1", {
      state: NodeState.NODE_STATE_UNKNOWN,
      message: "",
      addr: "",
      since: this.now,
      survivors,
    });
    this.run(1_000);
    this.revive("n1");
    this.run(60_000);
  }

  lease(volume: string, state: Lease["state"]): void {
    this.apply(write([LEASES.put(Lease.fromPartial({ id: "l", nodeId: "n1", volumes: [volume], state }))]));
  }

  get endpoints() {
    return this.#endpoints.table("net")!;
  }

  adopt(name: string): void {
    this.apply(...adoptVolume({ name, nodeId: "n2" }, { view: this.view } as never).actions);
  }
}

describe("a service's only task, on a node that is down,", () => {
  it("gets traffic without a gap until the node is back", () => {
    const sim = new Cluster(spec()).loseN1();
    sim.ping(true);
    sim.reconnect();
    assert.deepEqual(sim.seen, ["n1"]);
  });

  it("gets none while the node ignores pings, but keeps its connections", () => {
    const sim = new Cluster(spec()).loseN1();
    sim.ping(false);
    assert.ok(sim.keepsConnections);
    sim.ping(true);
    assert.deepEqual(sim.seen, ["n1", "none", "n1"]);
  });

  it("gets traffic until its replacement runs, and not again after that", () => {
    const sim = new Cluster(spec({ volume: "" })).loseN1();
    sim.fail(sim.live("app")[0]!.id);
    sim.run(20_000);
    assert.deepEqual(sim.seen, ["n1", "n2", "none", "n2"]);
  });

  it("loses its connections once it is replaced and unreachable", () => {
    const sim = new Cluster(spec({ volume: "" })).loseN1();
    assert.ok(sim.keepsConnections);
    sim.ping(false);
    assert.ok(!sim.keepsConnections);
  });

  it("stays if the node is back before a replacement is ready", () => {
    const sim = new Cluster(spec({ volume: "" }));
    const before = sim.live("app").map(({ id }) => id);
    sim.brokenNodes.set("n2", TaskState.TASK_STATE_STARTING);
    sim.loseN1().reconnect();
    assert.deepEqual([sim.seen, sim.live("app").map(({ id }) => id)], [["n1"], before]);
  });

  it("is disconnected before its replacement starts, with creel.drain=stop-first", () => {
    const sim = new Cluster(spec({ volume: "", labels: { "creel.drain": "stop-first" } })).loseN1();
    assert.deepEqual([sim.seen, sim.keepsConnections], [["n1", "none", "n2"], false]);
  });

  it("gets traffic while an update waits for the node", () => {
    const sim = new Cluster(spec()).loseN1();
    sim.service("app", spec({ image: "app:2" }));
    sim.run(20_000);
    assert.deepEqual(sim.seen, ["n1"]);
  });

  it("gets none after a newer version has run", () => {
    const global = (image: string) =>
      ({ ...spec({ volume: "", image }), mode: { $case: "global", value: {} } }) as const;
    const sim = new Cluster(global("app:1")).loseN1();
    sim.service("app", global("app:2"));
    sim.run(60_000);
    sim.fail(sim.live("app")[0]!.id);
    assert.deepEqual(sim.seen.slice(-2), ["n2", "none"]);
  });

  it("is disconnected as soon as its volume is on another node", () => {
    const sim = new Cluster(spec()).loseN1();
    sim.adopt("data");
    assert.deepEqual([sim.seen, sim.keepsConnections], [["n1", "none"], false]);
  });

  const reasons: Record<string, (sim: Cluster) => unknown> = {
    "the node is drained": (sim) => sim.availability("n1", Availability.AVAILABILITY_DRAIN),
    "its service is scaled to 0": (sim) => sim.service("app", spec({ replicas: 0 })),
    "its volume fails over": (sim) => sim.lease("data", "revoked"),
    "a database beside it fails over": (sim) => sim.lease("rows", "revoked"),
    "a database beside it has moved": (sim) => sim.adopt("rows"),
    "another node has taken the address": (sim) => {
      sim.apply(putNode(aNode("n3", { dataPathAddr: "192.0.2.1" })));
      sim.ping(true);
    },
  };
  for (const [what, change] of Object.entries(reasons))
    it(`gets no traffic if ${what}`, () => {
      const sim = new Cluster(spec(), spec({ name: "db", volume: "rows" })).loseN1();
      assert.deepEqual(sim.seen, ["n1"]);
      change(sim);
      sim.run(5_000);
      assert.deepEqual(sim.seen, ["n1", "none"]);
    });

  it("gets no traffic as a member", () => {
    assert.deepEqual(new Cluster(spec({ task: { members: {} } })).loseN1().seen, ["n1", "none"]);
  });
});

describe("the verdict on a lost task", () => {
  const services = {
    "with data": spec(),
    "that is replaced": spec({ volume: "" }),
    "that is replaced stop-first": spec({ volume: "", labels: { "creel.drain": "stop-first" } }),
    "that is a member": spec({ task: { members: {} } }),
  };
  const events = {
    "no other event": () => {},
    "a drain": (sim: Cluster) => sim.availability("n1", Availability.AVAILABILITY_DRAIN),
    "a valid lease": (sim: Cluster) => sim.lease("data", "held"),
    "a failover": (sim: Cluster) => sim.lease("data", "revoked"),
    "a restore elsewhere": (sim: Cluster) => sim.adopt("data"),
  };
  const conditions: NodeCondition[] = ["untested", "reachable", "unreachable"];
  const table: [keyof typeof services, keyof typeof events, ...LostTaskVerdict[]][] = [
    ["with data", "no other event", "fallback", "fallback", "withdrawn"],
    ["with data", "a valid lease", "fallback", "fallback", "withdrawn"],
    ["with data", "a drain", "withdrawn", "withdrawn", "withdrawn"],
    ["with data", "a failover", "disconnected", "disconnected", "disconnected"],
    ["with data", "a restore elsewhere", "disconnected", "disconnected", "disconnected"],
    ["that is a member", "no other event", "disconnected", "disconnected", "disconnected"],
    ["that is replaced", "no other event", "withdrawn", "withdrawn", "disconnected"],
    ["that is replaced stop-first", "no other event", "disconnected", "disconnected", "disconnected"],
  ];
  for (const [service, event, ...verdicts] of table)
    it(`${service}, with ${event}: ${verdicts.join(", ")}`, () => {
      const sim = new Cluster(services[service]);
      const { id } = sim.live("app")[0]!;
      const assess = () => [nodeCondition(sim.view, "n1"), lostTaskVerdict(sim.view, sim.view.record(id)!)];
      assert.deepEqual(assess(), ["ready", undefined]);
      events[event](sim.loseN1());
      for (const [i, condition] of conditions.entries()) {
        if (condition !== "untested") sim.ping(condition === "reachable");
        assert.deepEqual(assess(), [condition, verdicts[i]]);
        assert.equal(sim.seen.at(-1) === "n1", verdicts[i] === "fallback");
        assert.equal(sim.keepsConnections, verdicts[i] !== "disconnected");
      }
    });

  it("keeps the connections of a replaced task while its node shuts down", () => {
    const sim = new Cluster(spec({ volume: "" })).loseN1();
    sim.setNode("n1", { ...sim.view.node("n1")!.status!, shuttingDown: true });
    assert.deepEqual([nodeCondition(sim.view, "n1"), sim.keepsConnections], ["leaving", true]);
  });
});

describe("announcements to a node that is down", () => {
  it("get a ticket that the node can verify, only while it may serve", () => {
    const sim = new Cluster(spec());
    const cluster = { ...sim.view.cluster(), rootCa: RootCa.fromPartial({ key: Buffer.from("root") }) };
    sim.apply({ kind: { $case: "putCluster", value: { cluster, ifVersion: 0 } } });
    const own = sim.endpoints.delta("n1", undefined)!.announcementKeys!;
    const keysAfter = (change: () => unknown) => {
      const { version } = sim.endpoints;
      change();
      return sim.endpoints.delta("n2", version)!.announcementKeys!;
    };
    const { index, secret, tickets } = keysAfter(() => sim.loseN1());
    const key = createHmac("sha256", own.secret).update(`${index} 192.0.2.2`).digest();
    assert.deepEqual(tickets, [{ vtep: "192.0.2.1", key }]);
    assert.ok(index > own.index && !secret.equals(own.secret));
    assert.deepEqual(keysAfter(() => sim.ping(false)).tickets, []);
    assert.equal(keysAfter(() => sim.ping(true)).tickets.length, 1);
    assert.deepEqual(keysAfter(() => sim.reconnect()).tickets, []);
  });
});
