import assert from "node:assert/strict";
import { keepProxiedAddresses, movingNameWarnings } from "../../src/commands/stack/up/addresses.ts";
import { Values } from "../../src/compose/convert/bind-mounts.ts";
import { deployedServices } from "../../src/compose/convert/deployment.ts";
import { stackSpecs } from "../../src/compose/convert/stack.ts";
import { loadError, loadOne } from "./support.ts";

/** A stack whose `web` has these keys, and whose proxy has this configuration. */
function convert(keys: string, configuration: string) {
  const stack = loadOne(`services:
  web: {image: a, ${keys}}
  proxy: {image: nginx, configs: [site]}
configs: {site: {content: "${configuration}"}}
volumes: {data: }`);
  const services = deployedServices(stackSpecs("shop", stack), stack, ["web"], new Map(), new Values("shop"));
  return { stack, services };
}

function warnedName(keys: string, configuration: string): string | undefined {
  const { stack, services } = convert(keys, configuration);
  return /^service proxy calls (\S+),/.exec(movingNameWarnings("shop", stack, services)[0] ?? "")?.[1];
}

describe("the warning about a name whose address changes", () => {
  const SERVES = "hostname: app, ports: [80]";
  for (const [keys, configuration, name] of [
    [SERVES, "proxy_pass http://app;", "app"],
    [SERVES, "upstream x { server shop-web-2; }", "shop-web-2"],
    ["labels: {creel.http.hosts: a.test}", "fastcgi_pass shop-web-1:9000;", "shop-web-1"],
    ["hostname: app, deploy: {update_config: {order: start-first}}", "fastcgi_pass app:9000;", "app"],
    [SERVES, "proxy_pass http://web; root /app; server_name app.test; proxy_pass http://app.test:80"],
    ["hostname: web, ports: [80]", "proxy_pass http://web;"],
    ["hostname: app", "proxy_pass http://app;"],
    [`${SERVES}, volumes: ['data:/data']`, "proxy_pass http://app;"],
    [`${SERVES}, deploy: {update_config: {order: stop-first}}`, "proxy_pass http://app;"],
  ] as const)
    it(`${name ? "is" : "is not"} shown for {${keys}} and "${configuration}"`, () =>
      assert.equal(warnedName(keys, configuration), name));
});

describe("the update order of a backend behind nginx", () => {
  const SERVES = "hostname: app, ports: [80]";
  for (const [keys, configuration, order] of [
    [SERVES, "proxy_pass http://app;", "stop-first"],
    [`${SERVES}, deploy: {update_config: {delay: 1s}}`, "proxy_pass http://shop-web-1;", "stop-first"],
    [`${SERVES}, deploy: {update_config: {order: start-first}}`, "proxy_pass http://app;", "start-first"],
    [SERVES, "proxy_pass http://web;", undefined],
    [SERVES, "resolver 127.0.0.11; set $$u http://app; proxy_pass $$u;", undefined],
    [SERVES, "api_url=http://app", undefined],
  ] as const)
    it(`is ${order ?? "the default"} for {${keys}} and "${configuration}"`, () => {
      const { stack, services } = convert(keys, configuration);
      keepProxiedAddresses("shop", stack, services);
      assert.equal(Object(services[0]?.Spec.UpdateConfig).Order, order);
    });
});

describe("one port number in a compose service", () => {
  const errorOf = (...ports: string[]): string =>
    loadError(`services: {web: {image: a, ports: ${JSON.stringify(ports)}}}`);

  it("is accepted on several addresses, but not twice on one", () => {
    assert.equal(errorOf("127.0.0.1:8083:80", "[::1]:8083:80", "10.0.0.1:8083:81"), "nothing");
    assert.match(errorOf("[::1]:8083:80", "[::1]:8083:81"), /port \[::1\]:8083\/tcp is published twice/);
    assert.match(errorOf("8083:80", "127.0.0.1:8083:80"), /is published twice/);
  });
});
