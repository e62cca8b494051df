import assert from "node:assert/strict";
import { appendFileSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createLogger } from "@creel/shared";
import type { AuditEntry } from "@creel/shared/api/users";
import { AuditLog } from "../src/audit/audit-log.ts";

const entry = (at: number, User = "ci"): AuditEntry => ({
  ...{ Time: new Date(at).toISOString(), User, Via: "tls", Node: "m1" },
  ...{ Action: "service update", Object: `${at}`, Result: "ok" },
});

describe("the audit log", () => {
  let dir: string;
  let log: AuditLog;
  const read = async (request = {}) =>
    (await log.read({ since: 0, user: "", limit: 10_000, ...request })).map((each) => Number(each.Object));
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-audit-"));
    log = new AuditLog(join(dir, "audit"), createLogger("fatal"), 2_000);
  });
  afterEach(() => {
    log.close();
    rmSync(dir, { recursive: true, force: true });
  });

  it("is bounded, and rejected requests do not evict changes", async () => {
    log.add("cluster", entry(1));
    for (let at = 2; at <= 1_000; at++) log.add("refused", entry(at));
    const sizes = readdirSync(join(dir, "audit")).map((name) => statSync(join(dir, "audit", name)).size);
    assert.ok(sizes.length === 3 && sizes.every((size) => size < 2_200), `${sizes}`);
    const [first, ...rest] = await read();
    assert.equal(first, 1);
    assert.deepEqual(
      rest.slice(-15),
      Array.from({ length: 15 }, (_, i) => 986 + i),
    );
  });

  it("returns the newest entries of a user or since a time, in order", async () => {
    for (let at = 1; at <= 6; at++) log.add(at % 3 ? "cluster" : "node", entry(at, at % 2 ? "ci" : "anna"));
    assert.deepEqual(await read({ user: "ci", limit: 2 }), [3, 5]);
    assert.deepEqual(await read({ since: 4 }), [4, 5, 6]);
  });

  it("continues after a truncated line", async () => {
    log.add("cluster", entry(1));
    log.close();
    appendFileSync(join(dir, "audit/cluster.log"), '\n{"Time":"19');
    log.add("cluster", entry(2));
    assert.deepEqual(await read(), [1, 2]);
  });

  it("warns while it cannot be written", () => {
    writeFileSync(join(dir, "audit"), "");
    log.add("cluster", entry(1));
    assert.match(log.warnings().join(), /the audit log cannot be written/);
    rmSync(join(dir, "audit"));
    log.add("cluster", entry(2));
    assert.deepEqual(log.warnings(), []);
  });
});
