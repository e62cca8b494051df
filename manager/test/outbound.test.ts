import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { proxyFor } from "../src/cluster/outbound.ts";
import { systemWeb } from "../src/features/network/sites/web.ts";
import { webhookCaller } from "../src/features/operations/alerts/webhook.ts";

describe("a manager's connections to the Internet", () => {
  it("leave out the proxy as Docker does", () => {
    const noProxy = "a.test, .b.test,c.test:8443,10.0.0.0/8,fd00::/8,[2001:db8::1]:443,192.0.2.1/99";
    const proxyOf = (host: string) =>
      proxyFor(new URL(`https://${host}/`), { httpProxy: "", httpsProxy: "proxy:3128", noProxy });
    const direct = "a.test x.A.test x.b.test c.test:8443 10.1.2.3 [fd00::1] [2001:db8::1] localhost [::1]";
    for (const host of direct.split(" ")) assert.equal(proxyOf(host), "", host);
    for (const host of ["xa.test", "b.test", "c.test", "192.0.2.1", "[2001:db8::1]:8443"])
      assert.equal(proxyOf(host), "http://proxy:3128", host);
  });

  it("leave it out where the engine does", () => {
    const cases = new URL("../../runtime-native/distribution/tests/no-proxy.txt", import.meta.url);
    for (const line of readFileSync(cases, "utf8").trim().split("\n").slice(1)) {
      const [noProxy = "", ...lists] = line.split("|");
      const [direct = [], proxied = []] = lists.map((list): string[] => list.match(/\S+/g) ?? []);
      const isDirect = (host: string) =>
        proxyFor(new URL(`https://${host}/`), { httpProxy: "", httpsProxy: "proxy:3128", noProxy }) === "";
      assert.deepEqual([...direct, ...proxied].filter(isDirect), direct, line);
    }
  });

  it("go through the node's proxy", async () => {
    const seen: string[] = [];
    const proxy = createServer(({ url }, response) => response.end(String(seen.push(url!))));
    proxy.on("connect", ({ url }, socket) => seen.push(url!) && socket.end("HTTP/1.1 403 No\r\n\r\n"));
    await once(proxy.listen(0, "127.0.0.1"), "listening");
    const address = `127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const proxies = () => ({ httpProxy: address, httpsProxy: `user:secret@${address}`, noProxy: "" });
    const send = async (url: string) =>
      (await webhookCaller(proxies)({ url, headers: {} }, new AbortController().signal))?.message ?? "";
    try {
      assert.equal(await send("http://hooks.invalid/secret"), "");
      assert.match(await send("https://hooks.invalid/secret"), /^(?!.*secret).*403/);
      const request = {
        url: "https://acme.invalid/",
        method: "GET",
        headers: {},
        timeoutMs: 60_000,
      } as const;
      await assert.rejects(systemWeb(proxies).request(request), /^(?!.*secret).*403/);
      assert.deepEqual(seen, ["http://hooks.invalid/secret", "hooks.invalid:443", "acme.invalid:443"]);
    } finally {
      proxy.close().closeAllConnections();
    }
  });
});
