import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { createServer, type Server } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type Clock, systemClock } from "@creel/shared";
import { DnsDomain } from "@creel/shared/gen/cluster/v1/routes.ts";
import { removeTree } from "@creel/shared/remove-tree";
import packet from "dns-packet";
import { NO_PROXIES } from "../../src/cluster/outbound.ts";
import { systemDnsProviders } from "../../src/features/network/dns/providers/choice.ts";
import type { DnsProvider } from "../../src/features/network/dns/providers/provider.ts";
import { sign } from "../../src/features/network/dns/providers/tsig.ts";
import { cloudflareApi, hetznerApi, type Zone } from "./stand-ins.ts";
import { A, B, C, SHOP, TOKEN } from "./support.ts";

const IPV6 = "2001:db8::1";
const clock: Clock = { now: () => 0, after: (_, fn) => systemClock.after(0, fn) };
const open = (provider: string, environment: Record<string, string>): DnsProvider =>
  systemDnsProviders(() => NO_PROXIES)(DnsDomain.fromPartial({ name: SHOP, provider, environment }), {
    clock,
    signal: new AbortController().signal,
  });

const APIS = [
  {
    code: "cloudflare",
    api: cloudflareApi,
    url: "CLOUDFLARE_BASE_URL",
    token: "CF_DNS_API_TOKEN",
    defaultTtl: 1,
  },
  { code: "hetzner", api: hetznerApi, url: "HCLOUD_ENDPOINT", token: "HETZNER_API_TOKEN", defaultTtl: null },
];

for (const { code, api, url, token, defaultTtl } of APIS)
  describe(`the DNS provider ${code}, against a fake API`, () => {
    let server: Server;
    let zone: Zone;
    let outage = 0;
    const provider = (secret = TOKEN): DnsProvider =>
      open(code, { [url]: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, [token]: secret });
    const set = async (host: string, ...addresses: string[]): Promise<void> =>
      (await provider().read(host)).write({ types: ["A", "AAAA"], addresses, ttl: 60 });
    const rowsOf = (host: string): string[] =>
      zone.rows
        .filter(({ name }) => name === host)
        .map(({ content, ttl }) => `${content} ${ttl}`)
        .sort();

    beforeEach(async () => {
      outage = 0;
      const rows = [
        { name: SHOP, type: "A", content: A, ttl: defaultTtl, comment: "rack 1" },
        { name: SHOP, type: "TXT", content: "kept", ttl: 900 },
        { name: `www.${SHOP}`, type: "CNAME", content: SHOP, ttl: 900 },
      ];
      zone = { rows, refusesChanges: false };
      const respond = api(zone);
      server = createServer(async (request, response) => {
        if (outage) return void response.writeHead(outage, { "retry-after": "7" }).end("<html>");
        const { pathname, searchParams: query } = new URL(request.url ?? "", "http://localhost");
        const { authorization } = request.headers;
        const [status, body] = respond({
          route: `${request.method} ${pathname}`,
          query,
          authorization,
          body: await text(request),
        });
        response.writeHead(status).end(JSON.stringify(body));
      });
      await once(server.listen(0, "127.0.0.1"), "listening");
    });
    afterEach(() => void server.close());

    it("changes the addresses and TTL of an apex, and nothing else", async () => {
      assert.deepEqual((await provider().read(SHOP)).records, [{ address: A, ttl: 300 }]);
      await set(SHOP, A, B, IPV6);
      assert.deepEqual(rowsOf(SHOP), [`${IPV6} 60`, `${A} 60`, `${B} 60`, "kept 900"]);
      assert.equal(zone.rows.find(({ content }) => content === A)?.comment, "rack 1");
    });

    it("creates and changes a wildcard, and always leaves an address", async () => {
      const host = `*.pr.${SHOP}`;
      await set(host, A, IPV6);
      const isEmpty: boolean[] = [];
      zone = Object.defineProperty(
        zone,
        "rows",
        watched(zone.rows, () => isEmpty.push(rowsOf(host).length === 0)),
      );
      await set(host, C);
      assert.deepEqual([rowsOf(host), new Set(isEmpty)], [[`${C} 60`], new Set([false])]);
    });

    it("reports the cause of a failure", async () => {
      await assert.rejects(provider().read(`www.${SHOP}`), /is a CNAME for shop\.example/);
      await assert.rejects(provider().read("other.example"), /no zone/);
      await assert.rejects(provider("wrong").read(SHOP), /status 40[13]: invalid token/);
      assert.throws(() => provider(""), new RegExp(`${token} is not set`));
      zone.refusesChanges = true;
      await assert.rejects(set(SHOP, B, IPV6), /refused/);
      outage = 502;
      await assert.rejects(provider().read(SHOP), /status 502/);
      outage = 429;
      await assert.rejects(provider().read(SHOP), { waitMs: 7_000 });
    });

    if (code === "cloudflare")
      it("keeps a name behind Cloudflare's proxy", async () => {
        zone.rows = [{ name: SHOP, type: "A", content: A, ttl: 1, proxied: true }];
        await set(SHOP, B);
        assert.deepEqual((await provider().read(SHOP)).records, [{ address: B, ttl: undefined }]);
        assert.equal(zone.rows[0]?.proxied, true);
      });
  });

/** A property that reports each assignment. */
function watched<T>(initial: T, onChange: () => void): PropertyDescriptor {
  let value = initial;
  return {
    get: () => value,
    set(next: T) {
      value = next;
      onChange();
    },
  };
}

describe("an admin's DNS program", () => {
  let dir = "";
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-dns-"));
  });
  afterEach(() => removeTree(dir));
  async function run(script?: string): Promise<void> {
    const path = join(dir, "program");
    if (script) writeFileSync(path, `#!/bin/sh\n${script}`, { mode: 0o755 });
    const found = await open("program", { DNS_PROGRAM: path, TOKEN }).read(`*.${SHOP}`);
    await found.write({ types: ["A"], addresses: [IPV6, A], ttl: 5 });
  }

  it("gets the name, the TTL, the addresses and its variables", async () => {
    await run('echo "$TOKEN $*" > "$0.out"');
    assert.equal(readFileSync(join(dir, "program.out"), "utf8"), `${TOKEN} *.${SHOP} 5 ${A} ${IPV6}\n`);
  });

  it("is reported if it is missing or fails", async () => {
    await assert.rejects(run(), /ENOENT.*every manager needs it/);
    await assert.rejects(run("echo no quota >&2; exit 3"), /exited with code 3: no quota/);
  });
});

describe("a response to a signed DNS message", () => {
  it("is rejected unless it is signed for that message", () => {
    const plain = packet.encode({ questions: [{ name: SHOP, type: "A" }] });
    const { request, verify } = sign(
      plain,
      { name: "k", algorithm: "hmac-sha256", secret: Buffer.from(TOKEN) },
      0,
    );
    assert.throws(() => verify(plain), /not signed/);
    assert.throws(() => verify(request), /wrong signature/);
  });
});
