import assert from "node:assert/strict";
import { SymptomKind } from "@creel/shared/gen/cluster/v1/node_problems.ts";
import { Availability, NodeState } from "@creel/shared/gen/cluster/v1/objects.ts";
import { DrainNode } from "@creel/shared/gen/cluster/v1/procedures.ts";
import { ClosedPorts } from "@creel/shared/gen/cluster/v1/site_ports.ts";
import { Recovery } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { BACKUP_CONFIG_ID, RECOVERIES } from "@creel/shared/kinds/backups";
import { CLOSED_PORTS } from "@creel/shared/kinds/closed-ports";
import { NODE_PROBLEMS } from "@creel/shared/kinds/node-problems";
import { httpSettings } from "@creel/shared/kinds/routes";
import { followedHost } from "../../src/features/network/dns/hosts.ts";
import { RateLimited } from "../../src/features/network/dns/providers/provider.ts";
import { dnsDomainOf } from "../../src/features/network/sites/dns-domains.ts";
import { isDrained } from "../../src/state/store/mod.ts";
import { procedureOf } from "../procedures/support.ts";
import { service } from "../stacks/cluster.ts";
import { A, B, C, DnsCluster, SHOP, TOKEN } from "./support.ts";

describe("published DNS records", () => {
  let cluster: DnsCluster;
  beforeEach(async () => {
    cluster = new DnsCluster();
    assert.deepEqual(await cluster.after(10), [A, B, C]);
  });
  const label = (id: string, value: string): void => {
    const { spec, meta } = cluster.view.node(id) ?? assert.fail();
    cluster.request("updateNode", {
      id,
      version: meta?.version,
      spec: { ...spec, labels: { "creel.public-address": value } },
    });
  };
  const setState = (ids: string[], state: NodeState, lostWithMost = false): void => {
    for (const id of ids)
      cluster.setNode(id, { state, message: "", addr: "", since: cluster.now, lostWithMost });
  };
  const causes = (): string => cluster.problem?.causes().join() ?? "";

  it("cost a read a minute while nothing changes", async () => {
    const { reads } = cluster;
    await cluster.after(600);
    assert.deepEqual([cluster.reads - reads, cluster.writes, causes()], [10, 1, ""]);
  });

  it("drop a dead node at once, and keep a flapping one out under every leader", async () => {
    cluster.kill("c");
    assert.deepEqual(await cluster.after(1), [A, B]);
    cluster.revive("c");
    assert.deepEqual(await cluster.after(25), [A, B]);
    assert.deepEqual(await cluster.after(10), [A, B, C]);
    for (let flap = 0; flap < 5; flap++) {
      cluster.kill("c");
      await cluster.after(5);
      cluster.revive("c");
      cluster.elect();
      assert.deepEqual(await cluster.after(100), [A, B]);
    }
    assert.deepEqual(await cluster.after(510), [A, B, C]);
  });

  it("fall back on a recovering node, then a drained one, and never become empty", async () => {
    cluster.kill("b");
    cluster.availability("c", Availability.AVAILABILITY_DRAIN);
    assert.deepEqual(await cluster.after(2), [A]);
    cluster.revive("b");
    for (const [id, left] of Object.entries({ a: B, b: C, c: C })) {
      cluster.kill(id);
      assert.deepEqual(await cluster.after(2), [left]);
    }
    assert.match(causes(), /keeps its last records/);
  });

  it("can lose their last AAAA record, but not their last A record", async () => {
    label("a", "none");
    label("c", "2001:DB8:0::3");
    assert.deepEqual(await cluster.after(2), ["2001:db8::3", B]);
    cluster.kill("b");
    assert.deepEqual(await cluster.after(2), ["2001:db8::3", B]);
    cluster.revive("b");
    cluster.kill("c");
    assert.deepEqual(await cluster.after(2), [B]);
  });

  it("omit a node whose port is closed, unless all are", async () => {
    const labels = { "creel.http.hosts": SHOP, "creel.http.port": "80" };
    cluster.service("w", service("web", "web:1", { labels }).spec);
    const close = (...ids: string[]) =>
      cluster.apply(write(ids.map((id) => CLOSED_PORTS.put(ClosedPorts.fromPartial({ id, ports: [443] })))));
    close("a");
    assert.deepEqual(await cluster.after(2), [B, C]);
    close("b", "c");
    assert.deepEqual(await cluster.after(2), [A, B, C]);
  });

  it("omit a node whose proxy is dead", async () => {
    cluster.service(
      "w",
      service("web", "web:1", { labels: { "creel.http.hosts": SHOP, "creel.http.port": "80" } }).spec,
    );
    const symptoms = [{ kind: SymptomKind.SYMPTOM_PROXY_PORT_IN, peerIds: ["b", "c"] }];
    cluster.apply(
      write([NODE_PROBLEMS.put({ id: "a", meta: undefined, since: 0, confirmed: true, symptoms })]),
    );
    assert.deepEqual(await cluster.after(2), [B, C]);
  });

  it("keep nodes that a new leader has not heard from yet", async () => {
    cluster.elect();
    setState(["b", "c"], NodeState.NODE_STATE_UNKNOWN);
    assert.deepEqual(await cluster.after(14), [A, B, C]);
  });

  it("stay while the leader has lost most nodes, until an admin drains them", async () => {
    setState(["b", "c"], NodeState.NODE_STATE_DOWN, true);
    assert.deepEqual(await cluster.after(100), [A, B, C]);
    assert.match(causes(), /may be the one that is cut off/);
    cluster.availability("b", Availability.AVAILABILITY_DRAIN);
    assert.deepEqual(await cluster.after(2), [A]);
  });

  it("are not repaired by a deposed leader that does not know it", async () => {
    cluster.hasQuorum = false;
    cluster.records = [B, C];
    assert.deepEqual(await cluster.after(200), [B, C]);
  });

  it("lose a removed node's address, even if its leader died right after adding it", async () => {
    cluster.afterWrite = () => (cluster.hasQuorum = false);
    label("c", "203.0.113.9");
    assert.deepEqual(await cluster.after(1), [A, B, "203.0.113.9"]);
    cluster.request("removeNode", { id: "c", force: true });
    cluster.elect();
    assert.deepEqual(await cluster.after(2), [A, B]);
  });

  it("are repaired, and keep someone else's address until an admin names it", async () => {
    cluster.records = ["192.0.2.1", A];
    assert.deepEqual(await cluster.after(60), ["192.0.2.1", A, B, C]);
    assert.match(causes(), /--replace 192\.0\.2\.1/);
    cluster.publish({ replace: ["192.0.2.1"] });
    assert.deepEqual([await cluster.after(2), causes()], [[A, B, C], ""]);
  });

  it("report a provider's error without credentials, and catch up", async () => {
    cluster.failure = new Error(`bad token\n${TOKEN}`);
    await cluster.after(60);
    assert.deepEqual(
      [cluster.problem?.Severity, causes()],
      ["warning", `cannot update ${SHOP}: bad token $HETZNER_API_TOKEN`],
    );
    cluster.kill("c");
    await cluster.after(300);
    assert.equal(cluster.problem?.Severity, "critical");
    assert.ok(cluster.reads < 25);
    cluster.failure = undefined;
    assert.deepEqual([await cluster.after(31), causes()], [[A, B], ""]);
  });

  it("respect a rate limit", async () => {
    cluster.failure = new RateLimited(100_000);
    cluster.kill("c");
    await cluster.after(1);
    cluster.failure = undefined;
    cluster.kill("b");
    assert.deepEqual(await cluster.after(98), [A, B, C]);
    assert.deepEqual(await cluster.after(35), [A]);
  });

  it("are taken over by a recovered cluster only on request, and never by a rehearsal", async () => {
    const recover = (rehearsal: boolean) =>
      cluster.apply(
        write([RECOVERIES.put(Recovery.fromPartial({ id: BACKUP_CONFIG_ID, writer: "new", rehearsal }))]),
      );
    recover(true);
    assert.throws(() => cluster.publish(), /rehearsal/);
    recover(false);
    cluster.kill("c");
    assert.deepEqual([await cluster.after(5), followedHost(cluster.view, SHOP)], [[A, B, C], undefined]);
    assert.match(causes(), /restored from a backup/);
    cluster.publish();
    assert.deepEqual(await cluster.after(2), [A, B]);
  });

  it("cover the names below a wildcard, and leave certificates alone", () => {
    cluster.publish({ host: `*.PR.${SHOP}`, ttl: 90 });
    const ttls = ["", "7.pr.", "pr.", "www."].map((prefix) => followedHost(cluster.view, prefix + SHOP)?.ttl);
    assert.deepEqual(ttls, [60, 90, undefined, undefined]);
    assert.equal(dnsDomainOf(httpSettings(cluster.view), SHOP), undefined);
  });

  it("reject invalid requests", () => {
    assert.throws(() => cluster.publish({ host: "myshop.example" }), /no provider/);
    assert.throws(() => cluster.publish({ host: "a b" }), /not a host name/);
    assert.throws(() => cluster.publish({ ttl: 10 }), /between 60s and 1h/);
    assert.throws(() => cluster.publish({ replace: ["all"] }), /not an IP address/);
    assert.throws(() => label("a", "203.0.113"), /must be a comma-separated list of IP addresses/);
    assert.throws(() => cluster.request("removeDnsDomain", SHOP), /first run creel route dns unpublish/);
  });

  describe("and a drain", () => {
    const start = (more: Partial<DrainNode> = {}): string =>
      cluster.request("drainNode", DrainNode.fromPartial({ nodeId: "c", ...more })).id;
    /** Asserts when the node is drained, and returns the notes. */
    async function drainsAfter(seconds: number, more?: Partial<DrainNode>): Promise<string> {
      const id = start(more);
      await cluster.after(seconds - 1);
      assert.ok(!isDrained(cluster.view.node("c")));
      cluster.elect();
      await cluster.after(5);
      assert.ok(isDrained(cluster.view.node("c")));
      return procedureOf(cluster, id)
        .notes.map(({ text }) => text)
        .join();
    }

    it("waits out the TTL", async () =>
      assert.deepEqual([await drainsAfter(60), cluster.records], ["", [A, B]]));

    it("waits out a longer TTL that the records had", async () => {
      cluster.ttl = 120;
      assert.equal(await drainsAfter(120), "");
    });

    it("gives up on a dead provider", async () => {
      cluster.failure = new Error("no route");
      assert.match(await drainsAfter(180), /continuing although host-c is still in .*no route/);
    });

    it("can skip the wait", async () => assert.match(await drainsAfter(0, { dnsWait: 0 }), /continuing/));

    it("does not wait for the last address", async () => {
      for (const id of ["a", "b"]) label(id, "none");
      assert.match(await drainsAfter(0), /no other address can replace it/);
      assert.deepEqual(cluster.records, [C]);
    });

    it("restores the address if it is cancelled", async () => {
      const id = start();
      assert.deepEqual(await cluster.after(3), [A, B]);
      cluster.request("cancelProcedure", id);
      assert.deepEqual(await cluster.after(3), [A, B, C]);
    });
  });
});
