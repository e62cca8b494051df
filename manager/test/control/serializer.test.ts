import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { setImmediate } from "node:timers/promises";
import { CreelError, type Logger, seededRandom } from "@creel/shared";
import type { Action } from "@creel/shared/gen/cluster/v1/actions.ts";
import { AlertReceiver } from "@creel/shared/gen/cluster/v1/alerts.ts";
import { ControlRequest } from "@creel/shared/gen/cluster/v1/control.ts";
import { NodeRole, type ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import { ALERT_RECEIVERS } from "@creel/shared/kinds/alerts";
import type { NodeConnector } from "@creel/shared/tls";
import type { RaftServer } from "node-raft-server";
import { FEATURES } from "../../src/all-features.ts";
import { Control } from "../../src/leader/requests.ts";
import { Serializer } from "../../src/leader/serializer.ts";
import { Replica } from "../../src/state/replica/replica.ts";
import { Store } from "../../src/state/store/mod.ts";
import { HandClock } from "../support/hand-clock.ts";
import * as specs from "../support/specs.ts";

type Request = ControlRequest["kind"];
const { aNetwork, aNode, aPort, aReference, aSecret, aService, aServiceSpec, aTaskSpec } = specs;

/** A leader whose proposals stay in `log` until `commit`. */
async function slowLeader() {
  const clock = new HandClock();
  const committed = new PassThrough({ objectMode: true });
  const log: { data: Uint8Array; resolve(index: number): void; reject(error: Error): void }[] = [];
  const raft = {
    committed,
    status: () => ({ id: 1, role: "leader", leader: 1, term: 1, voters: [], progress: [], peers: [] }),
    onStatus: () => () => {},
    readIndex: async () => 0,
    applied() {},
    propose: (data: Uint8Array) => new Promise((resolve, reject) => log.push({ data, resolve, reject })),
  } as unknown as RaftServer;
  const logger = { info() {} } as unknown as Logger;
  const replica = new Replica({ raft, store: new Store(), clock, logger });
  const serializer = new Serializer(replica, clock);
  const peers = {} as NodeConnector;
  const control = new Control({
    features: FEATURES,
    replica,
    serializer,
    peers,
    clock,
    random: seededRandom(1),
  });
  replica.start(assert.ifError);
  let index = 0;
  async function commit(): Promise<void> {
    for (await setImmediate(); log.length > 0; await setImmediate())
      for (const { data, resolve } of log.splice(0)) {
        committed.write({ kind: "entry", index: ++index, data });
        await setImmediate();
        resolve(index);
      }
  }
  const manager = (id: string) =>
    aNode(id, { spec: { ...aNode(id).spec, role: NodeRole.NODE_ROLE_MANAGER } });
  const old = aServiceSpec("old", 1, { endpoint: { mode: "vip", ports: [aPort(80, 8000, "host")] } });
  void replica.propose([
    ...["a", "b"].map((id) => specs.putNode(manager(id))),
    specs.putNetwork(aNetwork("in", "ingress", true)),
    specs.putNetwork(aNetwork("n", "back")),
    specs.putSecret(aSecret("key")),
    specs.putService({ ...aService("old", old), ports: [aPort(80, 8000, "host")] }),
  ]);
  await commit();
  /** Resolves with the code of the request's error, or "ok". */
  const send = (kind: Request): Promise<string> =>
    control.do({ kind }).then(
      () => "ok",
      (error: CreelError) => error.code ?? assert.fail(error),
    );
  return { replica, serializer, clock, log, commit, send };
}

const request = (kind: Parameters<typeof ControlRequest.fromPartial>[0]["kind"]): Request =>
  ControlRequest.fromPartial({ kind }).kind;
const create = (name: string, change: Partial<ServiceSpec> = {}): Request => ({
  $case: "createService",
  value: { spec: aServiceSpec(name, 1, change) },
});
const publishing = (port: number, mode = "ingress") => ({
  endpoint: { mode: "vip" as const, ports: [aPort(80, port, mode)] },
});
const attached = { task: aTaskSpec({ networks: [{ target: "back" }] }) };
const routed = { ...attached, labels: { "creel.http.hosts": "shop.example", "creel.http.port": "80" } };
const network = (name: string, subnet = "") =>
  request({ $case: "createNetwork", value: { spec: { name, subnet } } });
const demote = (id: string): Request => ({
  $case: "updateNode",
  value: { id, version: 1, spec: aNode(id).spec },
});
const retire = (nodeId: string) => request({ $case: "drainNode", value: { nodeId, retire: true } });
const receiver = (id: string): Request => {
  const value = AlertReceiver.fromPartial({ id, url: "https://hooks.example", format: "json" });
  return { $case: "writeObjects", value: { writes: [ALERT_RECEIVERS.put(value)] } };
};
const REMOVE_NETWORK: Request = { $case: "removeNetwork", value: "n" };

const EXCLUSIVE: Record<string, [Request, Request]> = {
  "using a network and removing it": [create("web", attached), REMOVE_NETWORK],
  "publishing a port and removing the ingress network": [
    create("web", publishing(8080)),
    { $case: "removeNetwork", value: "in" },
  ],
  "using a secret and removing it": [
    create("web", { task: aTaskSpec({ container: { image: "app", secrets: [aReference("key")] } }) }),
    { $case: "removeSecret", value: "key" },
  ],
  "one name": [create("web"), create("web")],
  "one port": [create("web", publishing(8080)), create("api", publishing(8080, "host"))],
  "one port, of which one is not allocated yet": [
    request({
      $case: "updateService",
      value: { id: "old", version: 1, spec: aServiceSpec("old", 1, publishing(8080)) },
    }),
    create("web", publishing(8080)),
  ],
  "one route": [create("web", routed), create("api", routed)],
  "one subnet": [network("one", "10.7.0.0/24"), network("two", "10.7.0.0/16")],
  "demoting the last two managers": [demote("a"), demote("b")],
  "retiring the last two managers": [retire("a"), retire("b")],
  "one URL for two alert receivers": [receiver("one"), receiver("two")],
};

describe("requests that reach the leader at the same time", () => {
  for (const [title, pair] of Object.entries(EXCLUSIVE))
    it(`exclude each other: ${title}`, async () => {
      for (const order of [pair, pair.toReversed()]) {
        const { send, commit, replica } = await slowLeader();
        const [first, second] = order.map(send);
        await commit();
        assert.equal(await first, "ok");
        assert.notEqual(await second, "ok");
        assert.notEqual(await second, "proposal_dropped");
        assert.ok(replica.view().index > 1);
      }
    });

  it("are proposed together if they are independent", async () => {
    const { send, commit, log } = await slowLeader();
    const secret = request({
      $case: "createSecret",
      value: { spec: { name: "new" }, data: Buffer.from("1") },
    });
    const restart: Request = { $case: "restartService", value: "old" };
    const all = [create("one"), create("two", attached), create("three", attached), secret, restart];
    const results = all.map(send);
    await setImmediate();
    assert.equal(log.length, all.length);
    await commit();
    assert.deepEqual(new Set(await Promise.all(results)), new Set(["ok"]));
  });

  it("both succeed if one only had to wait for the other", async () => {
    const { send, commit } = await slowLeader();
    const results = [create("web", publishing(8080)), create("api", publishing(8081))].map(send);
    await commit();
    assert.deepEqual(await Promise.all(results), ["ok", "ok"]);
  });

  it("see what a loop or controller has proposed, also after its timeout", async () => {
    const { send, commit, replica, clock } = await slowLeader();
    const removal = replica.propose([{ kind: REMOVE_NETWORK } as Action]);
    clock.advance(21_000);
    await assert.rejects(removal, { code: "timeout" });
    const result = send(create("web", attached));
    await commit();
    assert.equal(await result, "no_such_network");
  });

  it("are applied before the loops, which make the requests of deployments, run again", async () => {
    const { send, commit, replica, serializer } = await slowLeader();
    void send(REMOVE_NETWORK);
    const seen = serializer.round(async () => replica.view().network("n"));
    await commit();
    assert.equal(await seen, undefined);
  });
});

describe("a request whose proposal is not confirmed", () => {
  it("has an unknown outcome after a timeout, or if the manager stops", async () => {
    const { send, clock, log } = await slowLeader();
    const results = [send(create("one")), send(create("two"))];
    await setImmediate();
    log[0]?.reject(new CreelError("stopped", { what: "the Raft server" }));
    await setImmediate();
    clock.advance(21_000);
    assert.deepEqual(await Promise.all(results), ["proposal_dropped", "proposal_dropped"]);
  });

  it("is refused if it was never appended to the log", async () => {
    const { send, log } = await slowLeader();
    const result = send(create("one"));
    await setImmediate();
    log[0]?.reject(new CreelError("queue_full"));
    assert.equal(await result, "queue_full");
  });
});
