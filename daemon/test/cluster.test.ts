import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, rmdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { NodeRole } from "@creel/shared/gen/cluster/v1/objects.ts";
import { MembershipFiles } from "../src/cluster/membership-files.ts";

describe("the files of a membership", () => {
  let dir: string;
  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creeld-"));
  });
  afterEach(() => rmSync(dir, { recursive: true, force: true }));

  it("are restored as they were written, and are readable for their owner only", () => {
    const files = new MembershipFiles(dir);
    assert.equal(files.read(), undefined);
    const identity = {
      nodeId: "n",
      role: NodeRole.NODE_ROLE_MANAGER,
      clusterId: "c",
      certificate: "cert",
      key: "key",
      root: "root",
    };
    const addresses = { listen: "0.0.0.0:2377", advertise: "10.0.0.1:2377", dataPath: "10.0.0.1" };
    const stored = { identity, raftKey: new Uint8Array(32).fill(7), unlockKey: "" };
    files.writeIdentity(stored);
    assert.equal(files.read(), undefined, "an incomplete membership is ignored");
    files.writeState({ addresses, dataPathPort: 4789, managers: ["10.0.0.1:2377"] });
    const found = files.read()!;
    assert.deepEqual(found.state.addresses, addresses);
    assert.ok(!found.sealed);
    const opened = found.open("");
    assert.deepEqual(opened.identity, identity);
    assert.deepEqual([...opened.raftKey], Array(32).fill(7));
    assert.equal(statSync(join(files.dir, "identity.json")).mode & 0o777, 0o600);
    writeFileSync(join(files.dir, "state.json"), "{");
    assert.throws(() => files.read(), { code: "storage_damaged", message: /state\.json/ });
    files.clear();
    assert.equal(files.read(), undefined);
  });

  it("return the latest service needs immediately and after a restart, and none after the node has left", async () => {
    const files = new MembershipFiles(dir);
    mkdirSync(files.dir);
    const needsOf = (name: string) => ({ volumes: [{ name, sleeper: "db" }], images: [] });
    const writes = ["a", "b", "c"].map((name) => files.writeNeeds(needsOf(name)));
    assert.deepEqual(files.needs(), needsOf("c"));
    await Promise.all(writes);
    assert.deepEqual(new MembershipFiles(dir).needs(), needsOf("c"));

    // a failed write is retried when the leader sends the same needs again
    mkdirSync(join(files.dir, "needs.json.tmp"));
    await assert.rejects(files.writeNeeds(needsOf("d")));
    assert.deepEqual(files.needs(), needsOf("d"));
    rmdirSync(join(files.dir, "needs.json.tmp"));
    await files.writeNeeds(needsOf("d"));
    assert.deepEqual(new MembershipFiles(dir).needs(), needsOf("d"));

    files.clear();
    assert.deepEqual(files.needs().volumes, []);
  });

  it("are encrypted with an unlock key", () => {
    const files = new MembershipFiles(dir);
    const identity = {
      nodeId: "n",
      role: NodeRole.NODE_ROLE_MANAGER,
      clusterId: "c",
      certificate: "cert",
      key: "the TLS key",
      root: "root",
    };
    const unlockKey = `SWMKEY-1-${"a".repeat(43)}`;
    const stored = { identity, raftKey: new Uint8Array(32).fill(7), unlockKey };
    files.writeIdentity(stored);
    const addresses = { listen: "0.0.0.0:2377", advertise: "10.0.0.1:2377", dataPath: "10.0.0.1" };
    files.writeState({ addresses, dataPathPort: 4789, managers: [] });
    const text = readFileSync(join(files.dir, "identity.json"), "utf8");
    assert.ok(!text.includes("the TLS key") && !text.includes("07070707") && !text.includes(unlockKey));
    const found = files.read()!;
    assert.ok(found.sealed);
    assert.throws(() => found.open(""), { code: "swarm_locked" });
    assert.throws(() => found.open("SWMKEY-1-no"), { code: "invalid_parameter" });
    assert.throws(() => found.open(`SWMKEY-1-${"b".repeat(43)}`), { code: "wrong_unlock_key" });
    const opened = found.open(unlockKey);
    assert.deepEqual([opened.identity, opened.unlockKey], [identity, unlockKey]);
    assert.deepEqual([...opened.raftKey], Array(32).fill(7));
  });
});
