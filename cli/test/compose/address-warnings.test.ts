import assert from "node:assert/strict";
import { movingNameWarnings } from "../../src/commands/stack/up/address-warnings.ts";
import { Values } from "../../src/compose/convert/bind-mounts.ts";
import { deployedServices } from "../../src/compose/convert/deployment.ts";
import { stackSpecs } from "../../src/compose/convert/stack.ts";
import { loadError, loadOne } from "./support.ts";

/** The name about which `up` warns, if `web` has these keys and a proxy has this configuration. */
function warnedName(keys: string, configuration: string): string | undefined {
  const stack = loadOne(`services:
  web: {image: a, ${keys}}
  proxy: {image: nginx, configs: [site]}
configs: {site: {content: "${configuration}"}}
volumes: {data: }`);
  const services = deployedServices(stackSpecs("shop", stack), stack, ["web"], new Map(), new Values("shop"));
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

describe("one port number in a compose service", () => {
  const errorOf = (...ports: string[]): string =>
    loadError(`services: {web: {image: a, ports: ${JSON.stringify(ports)}}}`);

  it("is accepted on several addresses, but not twice on one", () => {
    assert.equal(errorOf("127.0.0.1:8083:80", "[::1]:8083:80", "10.0.0.1:8083:81"), "nothing");
    assert.match(errorOf("[::1]:8083:80", "[::1]:8083:81"), /port \[::1\]:8083\/tcp is published twice/);
    assert.match(errorOf("8083:80", "127.0.0.1:8083:80"), /is published twice/);
  });
});
