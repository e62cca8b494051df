import assert from "node:assert/strict";
import { DnsDomain, HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { isCaRejection } from "../../src/features/network/sites/acme/failure.ts";
import { legoError } from "../../src/features/network/sites/acme/lego.ts";
import { checkDnsProvider } from "../../src/features/network/sites/acme/providers.ts";
import { dnsDomainOf } from "../../src/features/network/sites/dns-domains.ts";

describe("orders by DNS", () => {
  const domain = DnsDomain.fromPartial({ provider: "duckdns", environment: { DUCKDNS_TOKEN: "a+b/c" } });
  const failure = (stderr: string) => legoError({ code: 1, stdout: "", stderr }, domain) as Error;

  it("use the provider of the most specific matching domain", () => {
    const settings = HttpSettings.fromPartial({
      dnsDomains: [{ name: "a.example" }, { name: "b.a.example" }],
    });
    const names = ["a.example", "*.b.a.example", "ab.a.example", "ba.example", "*"];
    assert.deepEqual(
      names.map((host) => dnsDomainOf(settings, host)?.name),
      ["a.example", "b.a.example", "a.example", undefined, undefined],
    );
  });

  it("report lego's last log entry without credentials, and do not treat it as a CA rejection", () => {
    const error = failure(
      "2027/01/02 03:04:05 [INFO] begins\n2027/01/02 03:04:06 failed:\n\tGET /?token=a%2Bb%2Fc a+b/c\n",
    );
    assert.equal(
      error.message,
      "lego failed with the provider duckdns: failed: GET /?token=$DUCKDNS_TOKEN $DUCKDNS_TOKEN",
    );
    assert.ok(!isCaRejection(error));
  });

  it("read the log of lego 5, which quotes its values", () => {
    const stdout = `time=2027-01-02T03:04:05Z msg=begins\ntime=2027-01-02T03:04:06Z error="no a\\"b"\n`;
    const error = legoError({ stdout, stderr: "" }, { ...domain, environment: { TOKEN: 'a"b' } });
    assert.match(String(error), /duckdns: error="no \$TOKEN"$/);
  });

  it("back off like other orders after a CA rejection", () => {
    for (const words of [
      "403 :: urn:ietf:params:acme:error:unauthorized :: No TXT record",
      "429 :: POST :: https://ca.test/new-order :: urn:ietf:params:acme:error:rateLimited :: too many",
    ])
      assert.ok(isCaRejection(failure(`2027/01/02 03:04:06 [a.example] acme: error: ${words}\n`)), words);
  });

  it("need a provider that lego lists and contains, by any of its codes", () => {
    const known = { listed: ["cloudflare", "dnsupdate"], built: ["dnsupdate"] };
    assert.deepEqual(checkDnsProvider("rfc2136", known), []);
    assert.throws(() => checkDnsProvider("cloudflar", known), /did you mean cloudflare/);
    assert.throws(() => checkDnsProvider("cloudflare", known), /built without the provider cloudflare/);
    assert.deepEqual(checkDnsProvider("any", { listed: [], built: [] }), []);
    assert.match(checkDnsProvider("any", undefined).join(), /apt install lego/);
  });

  it("say how to get lego", () => {
    assert.match(String(legoError({ code: "ENOENT", syscall: "spawn lego" }, domain)), /apt install lego/);
  });
});
