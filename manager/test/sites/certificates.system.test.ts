import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { parseCertificate } from "../../src/features/network/sites/secrets.ts";

const DAY = 24 * 3_600_000;

describe("short-lived certificates", () => {
  it("are renewed halfway through a lifetime of under ten days", () => {
    const selfSigned =
      "req -x509 -newkey ed25519 -nodes -keyout - -subj /CN=a -addext subjectAltName=DNS:a.example";
    const daysUntilRenewal = [8, 12].map((days) => {
      const pem = execFileSync("openssl", `${selfSigned} -days ${days}`.split(" "), { stdio: "pipe" });
      const { notBefore, renewAt } = parseCertificate(pem.toString(), "a.example");
      return Math.round((renewAt - notBefore) / DAY);
    });
    assert.deepEqual(daysUntilRenewal, [4, 8]);
  });
});
