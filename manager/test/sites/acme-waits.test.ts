import assert from "node:assert/strict";
import { AcmeCertificate, HttpSettings } from "@creel/shared/gen/cluster/v1/routes.ts";
import { AcmeError } from "../../src/features/network/sites/acme/client.ts";
import { failureOf, mayOrderAnyway } from "../../src/features/network/sites/acme/failure.ts";
import { checkName } from "../../src/features/network/sites/name-check.ts";
import type { Web } from "../../src/features/network/sites/web.ts";

const [MINUTE, HOUR, NOW] = [60_000, 3_600_000, 1_800_000_000_000];
const directory = "https://ca.internal/dir";
const settings = HttpSettings.fromPartial({ acmeDirectory: directory, meta: { version: 7 } });
const fresh = AcmeCertificate.fromPartial({});
const issued = (left: number) => AcmeCertificate.fromPartial({ directory, signed: { notAfter: NOW + left } });
const refusal = new AcmeError({ type: "connection" });

describe("the next order of a certificate", () => {
  it("follows the CA's Retry-After, even a short one", () => {
    const limited = new AcmeError({ type: "rateLimited" }, 429, NOW + 5_000);
    assert.equal(failureOf(limited, "", fresh, settings, NOW).retryAt, NOW + 5_000);
    assert.equal(failureOf(refusal, "", fresh, settings, NOW).retryAt, NOW + 15 * MINUTE);
  });

  it("is retried several times before a short-lived certificate expires", () => {
    let [stored, now, attempts] = [issued(12 * HOUR), NOW, 0];
    for (; now < NOW + 12 * HOUR - 2 * MINUTE; attempts++) {
      stored = { ...stored, failure: failureOf(refusal, "", stored, settings, now) };
      now = stored.failure!.retryAt;
    }
    assert.ok(attempts > 15 && attempts < 30 && now < NOW + 12 * HOUR, `${attempts} attempts`);
  });

  it("is delayed for an hour by a failing name check, unless it is a renewal", () => {
    assert.ok(mayOrderAnyway(issued(HOUR), directory, NOW));
    assert.ok(!mayOrderAnyway(fresh, directory, NOW));
    let [stored, now] = [fresh, NOW];
    while (!mayOrderAnyway(stored, directory, now)) {
      stored = { ...stored, failure: failureOf(undefined, "no answer", stored, settings, now) };
      now = stored.failure!.retryAt;
    }
    assert.equal(now, NOW + HOUR);
    const { retryAt, askAt, message } = failureOf(refusal, "no answer", stored, settings, now);
    assert.deepEqual([retryAt, askAt], [now + 5 * MINUTE, now + 15 * MINUTE]);
    assert.match(message, /^no answer; the certificate authority responded/);
  });
});

describe("the check of a name", () => {
  const path = "/.well-known/acme-challenge/t";
  const check = (location: string) => {
    const asked: string[] = [];
    const web: Web = {
      resolve: async () => ["192.0.2.1"],
      async request({ url }) {
        asked.push(url);
        return { status: 301, headers: { location }, body: "" };
      },
    };
    return checkName(web, "a.example", { token: "t", answer: "a" }).then(({ servedBy }) => [
      servedBy,
      asked.length,
    ]);
  };

  it("does not follow redirects to another port, path or IP address, or endless ones", async () => {
    for (const to of [`http://a.example:2375${path}`, "http://a.example/admin", `http://192.0.2.9${path}`])
      assert.deepEqual(await check(to), ["none", 1]);
    assert.deepEqual(await check(`https://a.example${path}`), ["none", 11]);
  });
});
