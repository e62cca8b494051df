import assert from "node:assert/strict";
import { routesOf, validRoutesOf } from "../src/route-labels.ts";

const spec = (labels: Record<string, string>) => ({
  labels: Object.fromEntries(Object.entries(labels).map(([key, value]) => [`creel.http.${key}`, value])),
});

describe("the labels of routes", () => {
  it("give a route for each host and path, and further ones under a name", () => {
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

  it("may be labels of the containers", () => {
    const container = spec({ hosts: "a.example", port: "1" });
    assert.equal(routesOf({ ...spec({ port: "2" }), task: { container } })[0]!.port, 2);
  });

  it("are refused by name if they are wrong", () => {
    const wrong = {
      hosts: [
        "",
        "https://a.example",
        "a.example:80",
        "a.*.example",
        "*",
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
    };
    for (const [key, values] of Object.entries(wrong)) {
      for (const value of values) {
        const labels = spec({ hosts: "a.example", [key]: value });
        assert.throws(() => routesOf(labels), new RegExp(`label creel.http.${key}: `), `${key}=${value}`);
        assert.deepEqual(validRoutesOf(labels), []);
      }
    }
    assert.throws(() => routesOf(spec({ host: "a.example" })), /did you mean creel.http.hosts/);
    assert.throws(() => routesOf(spec({ port: "80" })), /needs creel.http.hosts/);
    assert.throws(() => routesOf(spec({ hosts: "a.example", "b.hosts": "A.example" })), /a.example\/ twice/);
  });
});
