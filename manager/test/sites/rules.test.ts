import assert from "node:assert/strict";
import { ServiceSpec } from "@creel/shared/gen/cluster/v1/objects.ts";
import type { ProxyRoute } from "@creel/shared/gen/cluster/v1/routes.ts";
import type { RequestContext } from "../../src/control/proposal.ts";
import { RoutingTable } from "../../src/features/network/sites/table.ts";
import { fullChange } from "../../src/state/store/mod.ts";
import { Cluster } from "../status/support.ts";
import { proposalFor } from "../support/requests.ts";

class Sites extends Cluster {
  /** Returns the warnings. The name's first part is the stack. */
  add(name: string, routes: Record<string, string> = {}, task: object = {}): string[] {
    const labels = Object.fromEntries(
      Object.entries(routes).map(([key, value]) => [`creel.http.${key}`, value]),
    );
    if (name.includes("_")) labels["com.docker.stack.namespace"] = name.replace(/_.*/, "");
    const spec = ServiceSpec.fromPartial({
      name,
      labels,
      mode: { $case: "replicated", value: { replicas: 1 } },
      task: { container: { image: "web" }, ...task },
    });
    const context = {
      view: this.view,
      clock: { now: () => this.now },
      random: this.random,
    } as RequestContext;
    const { actions, warnings } = proposalFor(
      { kind: { $case: "createService", value: { spec } } } as never,
      context,
    );
    this.apply(...actions);
    return warnings;
  }

  sent(id: string): ProxyRoute {
    const table = new RoutingTable();
    table.apply(fullChange(this.view.index, this.view.time), this.view);
    const kind = table.entries.get(`route/${id}`)?.kind;
    assert.ok(kind?.$case === "route");
    return kind.value;
  }
}

describe("the rules of routes", () => {
  const guarded = { hosts: "a.example", "forward-auth": "http://auth/", allow: "10.0.0.0/8" };

  it("deny all visitors on a proxy that does not support them", () => {
    const sites = new Sites();
    sites.add("shop_web", guarded);
    const { allow, rules } = sites.sent("a.example/");
    assert.deepEqual([allow, rules?.allow], [["255.255.255.255/32"], ["10.0.0.0/8"]]);
    sites.add("b", { hosts: "b.example" });
    assert.equal(sites.sent("b.example/").rules, undefined);
  });

  it("do not resolve to a same-named service that another stack or an admin creates later", () => {
    const sites = new Sites();
    const asked = () => sites.sent("a.example/").rules?.forwardAuth?.serviceId;
    sites.add("shop_web", guarded);
    sites.add("auth");
    assert.equal(asked(), "");
    assert.match(sites.problems().join(), /a.example is down: its forward-auth service is unreachable/);
    sites.add("shop_auth");
    assert.equal(asked(), sites.view.serviceByName("shop_auth")?.id);
  });

  it("cannot call a service on the host network", () => {
    const sites = new Sites();
    sites.add("shop_auth", {}, { hostNetwork: true });
    assert.throws(() => sites.add("shop_web", guarded), /shop_auth is in the host's network/);
  });

  it("reject a redirect loop, unless another route serves the target", () => {
    const add = (labels: Record<string, string>, name = "web") =>
      new Sites().add(name, { hosts: "a.example", ...labels });
    const back = { redirect: "https://b.example", "b.hosts": "b.example", "b.redirect": "http://a.example" };
    const deeper = { redirect: "https://a.example/app" };
    for (const labels of [{ redirect: "https://a.example" }, back, deeper])
      assert.throws(() => add(labels), /redirects to itself/);
    assert.match(add(deeper, "shop_web").join(), /redirects to itself/);
    assert.deepEqual(add({ ...deeper, "app.hosts": "a.example", "app.paths": "/app" }), []);
    assert.deepEqual(add({ paths: "/old", "strip-path": "true", redirect: "https://a.example/new" }), []);
    assert.deepEqual(add({ redirect: "https://a.example:8443" }), []);
  });
});
