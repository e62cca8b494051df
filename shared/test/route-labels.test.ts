import assert from "node:assert/strict";
import { type PolicySpec, policyOf, validPolicyOf } from "../src/policy/mod.ts";

const routesOf = (spec: PolicySpec) => validPolicyOf(spec, "routes").routes;

const spec = (labels: Record<string, string>) => ({
  labels: Object.fromEntries(Object.entries(labels).map(([key, value]) => [`creel.http.${key}`, value])),
});

describe("the labels of routes", () => {
  it("yield a route per host and path, plus named routes", () => {
    const routes = routesOf(
      spec({
        hosts: "Shop.example., bücher.example",
        paths: "/,/api/",
        allow: "10.0.0.0/8 2001:DB8::1",
        "max-body": "1m",
        rate: "600/m",
        "www.hosts": "*.shop.example",
        "www.redirect": "https://shop.example/",
      }),
    );
    assert.deepEqual(
      routes.map(({ id }) => id),
      [
        "shop.example/",
        "shop.example/api",
        "xn--bcher-kva.example/",
        "xn--bcher-kva.example/api",
        "*.shop.example/",
      ],
    );
    const { allow, maxBody, rate, https } = routes[0]!;
    assert.deepEqual(
      [allow, maxBody, rate, https],
      [["10.0.0.0/8", "2001:db8::1/128"], 1 << 20, { requests: 600, seconds: 60 }, "redirect"],
    );
    assert.deepEqual([routes[4]!.redirect, routes[4]!.allow], ["https://shop.example", []]);
  });

  it("yield rules only if a rule label is set", () => {
    const [plain, ruled, named] = routesOf(
      spec({
        hosts: "*",
        "a.hosts": "a.example",
        "a.response-header.Server": "",
        "a.response-header.allow": "GET",
        "a.redirects": "(?i)^/old/(?P<rest>[\\w.-]{1,9})$ /$1x/$ 302\n\n^http:(.*) https://b.example\n",
        "a.forward-auth": "https://sso_Auth:9091/verify?rd=https://auth.example/",
        "request-header.hosts": "named.example",
      }),
    );
    assert.deepEqual(
      [plain?.id, plain?.rules, named?.id, named?.rules],
      ["*/", undefined, "named.example/", undefined],
    );
    assert.deepEqual(ruled?.rules?.responseHeaders, [
      { name: "allow", value: "GET" },
      { name: "server", value: "" },
    ]);
    assert.deepEqual(
      ruled?.rules?.redirects.map(({ target, status }) => [target, status]),
      [
        [`/\${1}x/$$`, 302],
        ["https://b.example", 308],
      ],
    );
    assert.deepEqual(ruled?.rules?.forwardAuth, {
      service: "sso_Auth",
      port: 9091,
      tls: true,
      path: "/verify?rd=https://auth.example/",
    });
  });

  it("may be labels of the containers", () => {
    const container = spec({ hosts: "a.example", port: "1" });
    assert.equal(routesOf({ ...spec({ port: "2" }), task: { container } })[0]!.port, 2);
  });

  it("are rejected by name if invalid", () => {
    const wrong = {
      hosts: [
        "",
        "https://a.example",
        "a.example:80",
        "a.*.example",
        "**",
        "10.0.0.1",
        "0x7f.1",
        "-a.example",
        "a..b",
      ],
      paths: ["api", "/a/../b", "/a//b", "/a%2fb", "/a?b"],
      port: ["0", "65536", "http"],
      redirect: ["a.example", "javascript:alert(1)", "https://a.example/\r\nSet-Cookie: a=b"],
      allow: ["", "10.0.0.0/33", "10.1", "everyone"],
      sticky: ["yes"],
      "max-body": ["0", "much"],
      rate: ["10", "0/s"],
      timeout: ["0", "10", "long"],
      hsts: ["1y"],
      "forward-auth": ["auth", "http://10.0.0.1/", "https://auth.example/", "http://auth:0/", "http://a/b c"],
      "forward-auth-headers": ["Remote-User"],
      "response-header.Content-Length": ["1"],
      "request-header.Creel-Route": ["a.example/"],
      "request-header.Host": [""],
      "response-header.X-A": ["a\r\nSet-Cookie: b=c"],
      redirects: [
        ...["", "^/a", "^/a /b 200", "^/a b.example", "^/(a /b", "^/a /$1", "^/(?=a) /b", "^/(a)\\1 /b"],
        ...["^/a{ /b", "^/[\\w-.] /b", "^/[[:alpha:]] /b", "^/((a{99}){99}) /b", "^/a** /b", "^/ä /b"],
      ],
    };
    for (const [key, values] of Object.entries(wrong)) {
      for (const value of values) {
        const labels = spec({ hosts: "a.example", [key]: value });
        assert.throws(() => routesOf(labels), new RegExp(`label creel.http.${key}: `), `${key}=${value}`);
        assert.deepEqual(policyOf(labels).routes, []);
      }
    }
    assert.throws(() => routesOf(spec({ host: "a.example" })), /did you mean creel.http.hosts/);
    assert.throws(() => routesOf(spec({ port: "80" })), /needs creel.http.hosts/);
    assert.throws(() => routesOf(spec({ hosts: "a.example", "b.hosts": "A.example" })), /a.example\/ twice/);
  });
});
