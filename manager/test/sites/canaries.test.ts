import assert from "node:assert/strict";
import { CanaryCounts } from "@creel/shared/gen/cluster/v1/probation.ts";
import type { ProxyBackends, ProxyRoute } from "@creel/shared/gen/cluster/v1/routes.ts";
import { isHolding } from "@creel/shared/kinds/canary";
import { sharedDomains } from "../../src/features/network/sites/canaries.ts";
import { RoutingTable } from "../../src/features/network/sites/table.ts";
import { canarySplit } from "../../src/state/feature-state/mod.ts";
import { fullChange } from "../../src/state/store/mod.ts";
import { ProbedCluster, site } from "../stacks/probed-cluster.ts";

const host = (name: string, more = {}) => ({
  labels: { "creel.http.hosts": `${name}.shop.internal`, ...more },
});
const SALE = {
  "creel.http.sale.hosts": "sale.shop.internal",
  "creel.http.sale.redirect": "https://www.shop.internal",
};
const blog = site("blog", "blog:1", host("blog"));

/** A stack whose `web` gets a canary that lacks its redirect, and whose `blog` does not change. */
class Shop extends ProbedCluster {
  readonly #table = new RoutingTable();
  /** Who gets the requests to `web`, after every change of the store. */
  readonly seen = new Set<string>();

  constructor() {
    super([site("web", "web:1", host("www", SALE)), blog]);
    this.#table.apply(fullChange(this.view.index, this.view.time), this.view);
    this.onApply = (view, changes) => {
      this.#table.apply(changes, view);
      const { tasks, canary } = this.backends("web");
      const imageOf = (id: string) => view.record(id)?.spec.container.image;
      const names = tasks.flatMap(({ id, version, standby, onProbation }) => {
        assert.ok(!(canary && onProbation));
        if (!canary || version !== canary.version) return standby ? [] : [imageOf(id)];
        return canary.secret ? [`${imageOf(id)} for ${canary.percent}%`] : [];
      });
      this.seen.add(names.sort().join(", "));
    };
  }

  async hold(labels = {}): Promise<this> {
    this.start([site("web", "web:2", host("www", labels)), blog], { canaryPercent: 10 });
    await this.probeUntil(() => isHolding(this.last));
    await this.probeFor(1000);
    return this;
  }

  backends(key: string): ProxyBackends {
    const kind = this.#table.entries.get(`backends/${this.view.serviceByName(`s_${key}`)!.id}`)?.kind;
    assert.ok(kind?.$case === "backends");
    return kind.value;
  }

  route(name: string): ProxyRoute | undefined {
    const kind = this.#table.entries.get(`route/${name}.shop.internal/`)?.kind;
    return kind?.$case === "route" ? kind.value : undefined;
  }
}

describe("the proxies' table during a canary", () => {
  it("assigns visitors on all routes of the stack, and keeps a removed redirect until the promotion", async () => {
    const shop = await new Shop().hold();
    const web = shop.view.serviceByName("s_web")!;
    const { id, secret } = canarySplit(shop.view, web)!;
    const { canary } = shop.backends("web");
    const expected = { id, secret, percent: 10, domains: ["shop.internal"], version: web.specVersion };
    assert.deepEqual(canary, { ...expected, cookie: canary?.cookie });
    assert.deepEqual(shop.backends("blog").canary, { ...canary, version: 0 });
    assert.equal(shop.route("sale")?.redirect, "https://www.shop.internal");

    shop.request("promoteCanary", { stack: "s", author: "ann", number: 0 });
    assert.equal((await shop.finish()).state, "completed");
    assert.deepEqual([...shop.seen], ["web:1", "web:1, web:2 for 10%", "web:2"]);
    for (const gone of [shop.backends("web").canary, shop.backends("blog").canary, shop.route("sale")])
      assert.equal(gone, undefined);
  });

  it("keeps the old version's rules until the promotion, with the added protections", async () => {
    const shop = await new Shop().hold({
      "creel.http.redirects": "^/(.*) /new/$1 302",
      "creel.http.allow": "10.0.0.0/8",
      "creel.http.outlet.hosts": "outlet.shop.internal",
      "creel.http.outlet.redirect": "https://www.shop.internal",
    });
    const changes = () => [shop.route("www")?.rules?.redirects.length ?? 0, shop.route("outlet")?.redirect];
    assert.deepEqual([changes(), shop.route("www")?.allow], [[0, undefined], ["10.0.0.0/8"]]);
    assert.deepEqual(
      shop.last.canary?.waiting.map(({ name }) => name),
      ["outlet", "sale", "www"].map((name) => `route ${name}.shop.internal/`),
    );
    shop.request("promoteCanary", { stack: "s", author: "ann", number: 0 });
    assert.equal((await shop.finish()).state, "completed");
    assert.deepEqual(changes(), [1, "https://www.shop.internal"]);
  });

  it("never gives a canary that is rolled back to the other visitors", async () => {
    const shop = await new Shop().hold();
    const [old, canary] = [0, 100].map((errors) => ({ requests: 100, errors }));
    shop.canaryCounts = CanaryCounts.fromPartial({ old, canary });
    assert.match((await shop.finish()).error, /returns errors to visitors/);
    assert.deepEqual([...shop.seen], ["web:1", "web:1, web:2 for 10%"]);
    assert.equal(shop.backends("blog").canary, undefined);
  });
});

describe("the domain of a canary's cookie", () => {
  const rows: [string[], string[]][] = [
    [["shop.example", "shop.example"], []],
    [["shop.example", "api.shop.example", "other.example"], ["shop.example"]],
    [["www.shop.co.uk", "api.shop.co.uk"], ["shop.co.uk"]],
    [["*.eu.shop.example"], ["eu.shop.example"]],
    [["*", "*.internal", "localhost", "10.0.0.1", "10.1.0.1"], []],
  ];
  for (const [hosts, domains] of rows)
    it(`is ${domains[0] ?? "absent"} for ${hosts.join(", ")}`, () => {
      assert.deepEqual(sharedDomains(hosts), domains);
    });
});
