import assert from "node:assert/strict";
import { TryPathsReply } from "@creel/shared/gen/cluster/v1/control.ts";
import { SymptomKind } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import { NodeState, TaskState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { write } from "@creel/shared/kind";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { FailureHistory } from "../../src/features/network/connectivity/failure-history.ts";
import {
  type ConnectivityFailure,
  cutOffNodes,
  networkFailures,
} from "../../src/features/network/connectivity/failures.ts";
import { type ProbeRound, reportOf } from "../../src/features/network/connectivity/prober.ts";
import { aNetwork, aNode, aServiceSpec, aTaskSpec, putNetwork, putNode } from "../support/specs.ts";
import { Cluster } from "./support.ts";

const MANAGERS = ["m1", "m2", "m3"];
const paths = (kind: SymptomKind, froms: string[], tos: string[]): ConnectivityFailure[] =>
  froms.flatMap((peerId) => tos.map((nodeId) => ({ kind, nodeId, peerId })));
const OVERLAY_OF_W = paths(SymptomKind.SYMPTOM_OVERLAY, MANAGERS, ["w"]);

describe("partially reachable nodes", () => {
  let cluster: Cluster;
  let history: FailureHistory;
  beforeEach(() => {
    cluster = new Cluster();
    history = new FailureHistory();
  });

  /** Five-second probe rounds that all find these failures. */
  function rounds(
    count: number,
    faults: ConnectivityFailure[] = [],
    cutOff: ConnectivityFailure[] = [],
  ): void {
    for (let round = 0; round < count; round++) {
      const troubles = history.addRound(cluster.view, faults, cutOff, cluster.now, "m1");
      const before = cluster.view.of(NODE_PROBLEMS).list();
      cluster.apply(write(before.map(({ id }) => NODE_PROBLEMS.remove(id))));
      cluster.apply(write(troubles.map((trouble) => NODE_PROBLEMS.put(trouble))));
      cluster.run(5_000);
    }
  }
  const causes = () => cluster.status().Problems.flatMap(({ Causes }) => Causes);

  type Reply = Parameters<typeof TryPathsReply.fromPartial>[0];
  const path = (dataPathAddr: string, passed: number, more = {}) => ({
    dataPathAddr,
    mtu: 1450,
    passed,
    ...more,
  });

  /** Rounds in which m2 and w probe each other. A node's data-path address is its id. */
  function replies(ofM2: Reply, ofW: Reply): void {
    const node = (id: string) => ({ ...(cluster.view.node(id) ?? assert.fail(id)), dataPathAddr: id });
    const reports = [
      reportOf(node("m2"), [node("w")], TryPathsReply.fromPartial(ofM2)),
      reportOf(node("w"), [node("m2")], TryPathsReply.fromPartial(ofW)),
    ];
    const survey: ProbeRound = { reports, silent: [] };
    rounds(7, networkFailures(cluster.view, survey, "m1"), cutOffNodes(cluster.view, survey));
  }

  it("exclude a node that could not connect to two others while they restarted", () => {
    for (const restarting of ["m2", "m3"])
      rounds(3, paths(SymptomKind.SYMPTOM_CLUSTER_PORT_IN, ["m1"], [restarting]));
    assert.deepEqual(causes(), []);
  });

  it("are diagnosed as short of CPU, not firewalled, if they accept connections but do not respond", () => {
    const reports = [
      reportOf(cluster.view.node("m1")!, [cluster.view.node("w")!], TryPathsReply.fromPartial({})),
    ];
    rounds(7, networkFailures(cluster.view, { reports, silent: ["w"] }, "m1"));
    assert.deepEqual(
      cluster.status().Problems.map(({ Kind }) => Kind),
      ["node-slow"],
    );
    assert.match(causes().join(), /CPU usage/);
  });

  it("put the quorum at risk if they are managers with a closed port", () => {
    rounds(7, paths(SymptomKind.SYMPTOM_CLUSTER_PORT_IN, ["m1", "m2"], ["m3"]));
    assert.match(causes().join(), /2377\/tcp.*one more manager fails/);
  });

  it("are reported with the ports to open, and a command that admits only the other nodes", () => {
    for (const raftId of [4, 5]) {
      const manager = { raftId, addr: `10.1.0.${raftId}:3377` };
      cluster.apply(putNode(aNode(`m${raftId}`, { manager, dataPathAddr: `10.2.0.${raftId}` })));
    }
    rounds(7, paths(SymptomKind.SYMPTOM_OVERLAY, MANAGERS, ["m5"]));
    const [, ports = "", command = ""] = causes();
    assert.match(ports, /TCP ports 3377 and 3387 and UDP ports 4789 and 4790 .*security group/);
    assert.match(command, /^with ufw, run on host-m5: for ip in 10\.1\.0\.4 10\.2\.0\.4 10\.9\.0\.1; do /);
    assert.match(
      command,
      /tcp from \$ip to any port 3377,3387 && .*udp from \$ip to any port 4789,4790; done$/,
    );
  });

  it("exclude nodes whose firewalls drop pings, unless load balancing avoids them as a result", () => {
    const heard = { isHeard: true };
    replies({ overlay: [path("w", 0, heard)] }, { overlay: [path("m2", 0, heard)] });
    assert.deepEqual(causes(), []);
    const avoided = { overlay: [path("w", 0, { ...heard, wasSilent: true })] };
    replies(avoided, { overlay: [path("m2", 1450)] });
    assert.match(causes().join(), /^a firewall has begun to drop pings [^,]*, so [^,]*$/);
    replies(avoided, { overlay: [path("m2", 0)] });
    assert.match(causes().join(), /^containers on [^,]*open 4789\/udp[^,]*,allow TCP/);
  });

  it("include nodes that share an encrypted network which passes no traffic", () => {
    replies({ encrypted: [path("w", 0)] }, {});
    assert.deepEqual(causes(), [], "w has no reason to answer");
    replies({ encrypted: [path("w", 0)] }, { encrypted: [path("m2", 0)] });
    assert.match(causes().join(), /on encrypted networks: open 4790\/udp/);
  });

  it("report a hung engine rather than a network failure", () => {
    cluster.kill("w");
    replies({}, { engineError: "timeout" });
    assert.match(causes().join(), /creeld runs on host-w, but its creel-engine is not responding/);
    assert.doesNotMatch(causes().join(), /network path/);
  });

  it("have one cause if the leader has lost its address, and with it most nodes", () => {
    const { status, description } = cluster.view.node("m1") ?? {};
    const lostAddress = { address: "10.9.0.1", since: cluster.now, uplink: "", uplinkAddress: "" };
    cluster.setNode("m1", status, description && { ...description, lostAddress });
    for (const id of ["m2", "m3", "w"]) {
      const node = cluster.view.node(id);
      const lost = { state: NodeState.NODE_STATE_DOWN, lostWithMost: true };
      cluster.setNode(id, node?.status && { ...node.status, ...lost }, node?.description);
    }
    const problems = cluster.status().Problems;
    assert.ok(problems.some(({ Kind }) => Kind === "leader-cut-off"));
    assert.deepEqual(
      problems.flatMap(({ Kind, CausedBy }) => (CausedBy ? [] : Kind)),
      ["address-lost"],
    );
  });

  it("are a problem after 20 s, until 30 s after the last failure, across leader changes", () => {
    rounds(4, OVERLAY_OF_W);
    assert.deepEqual(cluster.problems(), []);
    rounds(1, OVERLAY_OF_W);
    const problem = ["critical node-unreachable: host-w is only partly reachable"];
    assert.deepEqual(cluster.problems(), problem);
    history = new FailureHistory();
    rounds(6);
    assert.deepEqual(cluster.problems(), problem);
    rounds(1);
    assert.deepEqual(cluster.problems(), []);
  });

  it("exclude nodes that are going down, despite an earlier isolated failure", () => {
    const unconnected = paths(SymptomKind.SYMPTOM_CLUSTER_PORT_IN, ["m1", "m2"], ["w"]);
    rounds(1, OVERLAY_OF_W);
    rounds(3);
    rounds(4, [...unconnected, ...OVERLAY_OF_W]);
    assert.deepEqual(cluster.problems(), []);
    rounds(1, unconnected);
    assert.match(causes().join(), /open 2377\/tcp/);
  });

  it("include those whose connections fail in every other round", () => {
    for (let i = 0; i < 3; i++) {
      rounds(1, paths(SymptomKind.SYMPTOM_CLUSTER_PORT_IN, ["m1", "m2"], ["w"]));
      rounds(1);
    }
    assert.match(causes().join(), /open 2377\/tcp/);
  });

  it("are evaluated from scratch after they recover", () => {
    rounds(6, OVERLAY_OF_W);
    rounds(6);
    rounds(2, OVERLAY_OF_W);
    assert.deepEqual(cluster.problems(), []);
  });

  it("exclude nodes that temporarily had another address", () => {
    const { status, description } = cluster.view.node("w") ?? {};
    const lostAddress = { address: "10.9.0.1", since: cluster.now, uplink: "", uplinkAddress: "" };
    cluster.setNode("w", status, description && { ...description, lostAddress });
    rounds(6, OVERLAY_OF_W);
    cluster.setNode("w", status, description);
    rounds(1);
    assert.deepEqual(cluster.problems(), []);
  });

  it("are identified as the common endpoint of all failed connections", () => {
    rounds(5, paths(SymptomKind.SYMPTOM_CLUSTER_PORT_IN, ["w"], ["m2", "m3"]));
    assert.deepEqual(causes(), [
      "host-w cannot connect to host-m2, host-m3: allow 2377/tcp outbound on host-w, and inbound from it on those nodes",
    ]);
  });

  for (const [healthy, faulty] of [
    ["m2", "m3"],
    ["m3", "m2"],
  ] as const)
    it(`exclude ${healthy} after its restart, when the port of ${faulty} begins to flap`, () => {
      const { SYMPTOM_OVERLAY, SYMPTOM_CLUSTER_PORT_IN } = SymptomKind;
      // The restart is too quick for the node to be marked down, which would clear its history.
      rounds(2, paths(SYMPTOM_CLUSTER_PORT_IN, ["m1", faulty], [healthy]));
      rounds(1, paths(SYMPTOM_OVERLAY, ["m1"], [healthy]));
      rounds(2);
      const reported = new Set<string>();
      // The port can close between the probes of two peers.
      for (const peers of [["m1", healthy], [], ["m1", healthy], [], [healthy], [], ["m1", healthy], []]) {
        rounds(1, [...paths(SYMPTOM_OVERLAY, peers, [faulty]), ...paths(SYMPTOM_OVERLAY, [faulty], peers)]);
        for (const { Subject } of cluster.status().Problems) reported.add(Subject.Name);
      }
      assert.deepEqual([...reported], [`host-${faulty}`]);
    });

  it("do not change to the other end of a broken link when that end has one further failure", () => {
    const link = paths(SymptomKind.SYMPTOM_OVERLAY, ["m2"], ["m3"]);
    const problem = ["critical node-unreachable: host-m2 is only partly reachable"];
    rounds(5, link);
    assert.deepEqual(cluster.problems(), problem);
    rounds(1, [...link, ...paths(SymptomKind.SYMPTOM_OVERLAY, ["w"], ["m3"])]);
    rounds(3, link);
    assert.deepEqual(cluster.problems(), problem);
  });

  it("include a node that fails with another peer in each round", () => {
    for (const peer of [...MANAGERS, ...MANAGERS])
      rounds(1, paths(SymptomKind.SYMPTOM_OVERLAY, ["w"], [peer]));
    assert.deepEqual(cluster.problems(), ["critical node-unreachable: host-w is only partly reachable"]);
  });

  it("include a node whose role change is stuck, and a flapping node", () => {
    rounds(5, [{ kind: SymptomKind.SYMPTOM_RAFT, nodeId: "m2" }]);
    assert.match(causes().join(), /^host-m2 was demoted, but is still a manager: the other managers/);
    for (let time = 0; time < 3; time++) {
      rounds(4);
      history.wentDown("w", cluster.now);
    }
    rounds(1);
    assert.match(causes().join(), /^host-w is flapping between up and down/);
    rounds(12);
    assert.deepEqual(causes(), []);
  });

  it("exclude nodes that were down and have returned", () => {
    rounds(3, OVERLAY_OF_W);
    cluster.kill("w");
    rounds(5, OVERLAY_OF_W);
    cluster.revive("w");
    rounds(1);
    assert.deepEqual(cluster.problems(), []);
  });

  it("are the cause only of new failures on their tasks' networks", () => {
    cluster.apply(putNetwork(aNetwork("net", "net")));
    const service = (name: string, node: string, networks: { target: string }[]) => {
      const placement = { constraints: [`node.id==${node}`] };
      const task = aTaskSpec({ container: { image: name }, networks, placement });
      cluster.service(name, aServiceSpec(name, 1, { task }));
    };
    service("db", "w", [{ target: "net" }]);
    service("app", "m1", [{ target: "net" }]);
    service("other", "m1", []);
    rounds(2);
    for (const name of ["app", "other"]) {
      cluster.broken.set(name, TaskState.TASK_STATE_RUNNING);
      cluster.fail(cluster.live(name)[0]?.id ?? "");
    }
    rounds(8, OVERLAY_OF_W);
    const causedBy = cluster.status().Problems.map(({ Subject, CausedBy }) => [Subject.Name, CausedBy]);
    assert.deepEqual(Object.fromEntries(causedBy), { "host-w": undefined, other: undefined, app: "node/w" });
  });
});
