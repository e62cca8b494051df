import assert from "node:assert/strict";
import { setTimeout as delay } from "node:timers/promises";
import { createLogger } from "@creel/shared";
import { HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { Recovery } from "@creel/shared/gen/cluster/v1/volumes.ts";
import { write } from "@creel/shared/kind";
import { ACME_ACCOUNTS, HTTP_SETTINGS, SINGLETON_ID } from "@creel/shared/kinds/routes";
import { FEATURES } from "../../src/all-features.ts";
import { newKey } from "../../src/features/network/sites/acme/account.ts";
import { AcmeController } from "../../src/features/network/sites/acme/controller.ts";
import { directoryOf } from "../../src/features/network/sites/authorities.ts";
import { clusterCertificates } from "../../src/features/network/sites/cluster-certificates.ts";
import { listRoutes } from "../../src/features/network/sites/list.ts";
import { probeOf } from "../../src/features/network/sites/name-check.ts";
import type { Web } from "../../src/features/network/sites/web.ts";
import type { ControllerContext } from "../../src/orchestration/controllers/controller.ts";
import { type RestoredCluster, stateOfOnlyManager } from "../../src/startup/restored-cluster.ts";
import { encodeSnapshot } from "../../src/state/store/mod.ts";
import { Sim } from "../support/sim.ts";
import { aServiceSpec } from "../support/specs.ts";

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
/** Never contacted: all requests go to the test's fake `Web`. */
const DIRECTORY = directoryOf(HttpSettings.fromPartial({}));

/** A cluster with one route, and a context for its controllers on the simulation's clock. */
function cluster() {
  const sim = new Sim();
  sim.cluster();
  sim.service("shop", aServiceSpec("shop", 0, { labels: { "creel.http.hosts": "shop.example" } }));
  let onWake = () => {};
  const context = {
    view: () => sim.view,
    propose: async (actions) => void sim.apply(...actions),
    wake: () => onWake(),
    signal: new AbortController().signal,
    clock: { now: () => sim.now },
    random: sim.random,
    logger: createLogger("fatal"),
  } as ControllerContext;
  const woken = () => new Promise<void>((resolve) => (onWake = resolve));
  return { sim, context, woken, certificate: () => listRoutes(sim.view)[0]!.Certificate! };
}

/** A fake CA that is rate limited, which pebble cannot simulate. */
function busyAuthority(sim: Sim): Web & { orders: number } {
  const value = HttpSettings.fromPartial({
    id: SINGLETON_ID,
    acmeEmail: "a@shop.example",
    acmeDirectory: DIRECTORY,
  });
  sim.apply(write([HTTP_SETTINGS.put(value)]));
  const names = ["newNonce", "newAccount", "newOrder"];
  const directory = Object.fromEntries(names.map((name) => [name, `https://authority.test/${name}`]));
  return {
    orders: 0,
    resolve: async () => ["192.0.2.1"],
    async request({ url }) {
      const headers = {
        "replay-nonce": "a",
        location: "https://authority.test/account",
        "retry-after": "172800",
      };
      if (url.startsWith("http:"))
        return { status: 200, headers, body: probeOf(sim.view.cluster().id).answer };
      if (!url.endsWith("newOrder")) return { status: 200, headers, body: JSON.stringify(directory) };
      this.orders++;
      const problem = {
        type: "urn:ietf:params:acme:error:rateLimited",
        detail: "too many\u001b[2Jcertificates",
      };
      return { status: 429, headers, body: JSON.stringify(problem) };
    },
  };
}

const noDns = () => assert.fail("no domain is ordered by DNS");

describe("the certificates of routes", () => {
  it("are signed by the cluster's CA, and renewed after two thirds of their lifetime", async () => {
    const { sim, context, certificate } = cluster();
    const controller = clusterCertificates();
    await controller.run(context);
    const first = certificate();
    const wakeAt = (await controller.run(context))!;
    assert.equal(Math.round((wakeAt - sim.now) / DAY), 60);
    sim.now = wakeAt;
    await controller.run(context);
    assert.equal(certificate().Issuer, first.Issuer);
    assert.equal(Math.round((Date.parse(certificate().NotAfter) - sim.now) / DAY), 90);
  });

  it("are not reordered before the CA's Retry-After, even by a new leader", async () => {
    const { sim, context, woken, certificate } = cluster();
    await clusterCertificates().run(context);
    const web = busyAuthority(sim);
    await Promise.all([woken(), new AcmeController(web, noDns).run(context)]);
    assert.equal(
      certificate().Failure!.Message,
      "the certificate authority responded: too many [2Jcertificates (rateLimited)",
    );
    assert.equal(await new AcmeController(web, noDns).run(context), sim.now + 2 * DAY);
    assert.equal(web.orders, 1);
    sim.now += 2 * DAY;
    await Promise.all([woken(), new AcmeController(web, noDns).run(context)]);
    assert.deepEqual([web.orders, certificate().Failure!.Attempts], [2, 2]);

    sim.now += 2 * DAY;
    const account = sim.view.of(ACME_ACCOUNTS).get(DIRECTORY)!;
    sim.apply(write([ACME_ACCOUNTS.put({ ...account, orderedAt: Array(280).fill(sim.now - HOUR) })]));
    await Promise.all([woken(), new AcmeController(web, noDns).run(context)]);
    assert.equal(web.orders, 2, "the account has had its share of orders");
    assert.equal(Date.parse(certificate().Failure!.RetryAt), sim.now + 2 * HOUR);
  });

  it("are ordered by a cluster that was recovered, but not by a rehearsal", async () => {
    for (const rehearsal of [false, true]) {
      const { sim, context, woken } = cluster();
      await clusterCertificates().run(context);
      const web = busyAuthority(sim);
      const recovery = Recovery.fromPartial({ id: "recovery", rehearsal });
      const restored = { state: encodeSnapshot(sim.view), identity: { nodeId: "n1" }, recovery };
      sim.store.restore(
        stateOfOnlyManager(restored as RestoredCluster, { raftId: 1, addr: "" }, FEATURES).data,
      );
      const ordered = woken().then(() => web.orders);
      await new AcmeController(web, noDns).run(context);
      assert.equal(
        await (rehearsal ? Promise.race([ordered, delay(500).then(() => web.orders)]) : ordered),
        rehearsal ? 0 : 1,
      );
    }
  });

  it("are ordered with a new account once the old one is deactivated", async () => {
    const { sim, context, woken, certificate } = cluster();
    await clusterCertificates().run(context);
    const busy = busyAuthority(sim);
    const old = { id: DIRECTORY, key: newKey(), url: "https://authority.test/old", email: "a@shop.example" };
    sim.apply(write([ACME_ACCOUNTS.put({ ...old, meta: undefined, orderedAt: [] })]));
    const problem = JSON.stringify({ type: "urn:ietf:params:acme:error:unauthorized" });
    const web: Web = {
      ...busy,
      async request(request) {
        const header = Buffer.from(JSON.parse(request.body ?? "{}").protected ?? "", "base64url");
        return header.includes(old.url) ? { status: 403, headers: {}, body: problem } : busy.request(request);
      },
    };
    const controller = new AcmeController(web, noDns);
    for (const _ of [1, 2]) await Promise.all([woken(), controller.run(context)]);
    assert.notEqual(sim.view.of(ACME_ACCOUNTS).get(DIRECTORY)!.key, old.key);
    assert.equal(busy.orders, 1);
    assert.match(certificate().Failure!.Message, /rateLimited/);
  });
});
