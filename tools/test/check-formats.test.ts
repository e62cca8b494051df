import assert from "node:assert/strict";
import { type SpawnSyncReturns, spawnSync } from "node:child_process";
import { cpSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../src/root.ts";

describe("the check of wire and storage formats", function () {
  this.timeout(300_000);
  const FIELD = "repeated string managers = 1;";
  /** A copy of proto/ outside any git repository. */
  let folder: string;

  beforeEach(() => {
    folder = mkdtempSync(join(tmpdir(), "creel-formats-"));
    cpSync(join(root, "proto"), folder, { recursive: true });
  });
  afterEach(() => rmSync(folder, { recursive: true }));

  function edit(file: string, from: string, to: string): void {
    const path = join(folder, `creel/cluster/v1/${file}.proto`);
    const text = readFileSync(path, "utf8");
    assert.ok(text.includes(from), `${path} has no ${from}`);
    writeFileSync(path, text.replace(from, to));
  }

  function check(...args: string[]): SpawnSyncReturns<string> {
    return spawnSync(process.execPath, [join(root, "tools/check-formats.ts"), folder, ...args], {
      encoding: "utf8",
    });
  }

  function assertFails({ status, stderr }: SpawnSyncReturns<string>, ...messages: RegExp[]): void {
    assert.equal(status, 1);
    for (const message of messages) assert.match(stderr, message);
  }

  it("reports a changed number, type, name, enum value and method", () => {
    edit("announcements", FIELD, "repeated string managers = 900;");
    edit("alerts", "string format = 4;", "uint32 format = 4;");
    edit("sleep", "string phase = 3;", "string stage = 3;");
    edit("objects", "TASK_STATE_RUNNING = 512;", "TASK_STATE_RUNNING = 513;");
    edit("node_problems", "bool confirmed = 4;", "");
    edit("announcements", "rpc Announce(", "rpc Tell(");
    assertFails(
      check(),
      /"managers".* was deleted/,
      /"format".* changed type/,
      /changed name from "phase"/,
      /enum value "512".* was deleted/,
      /"confirmed" on message "NodeProblem" was deleted/,
      /RPC "Announce".* was deleted/,
    );
  });

  it("accepts a new field, and guards it once it is recorded", () => {
    edit("announcements", FIELD, `${FIELD} string added = 900;`);
    const { status, stderr } = check("--record");
    assert.equal(status, 0, stderr);
    edit("announcements", "string added = 900;", "");
    assertFails(check(), /"added".* was deleted/);
  });

  it("accepts a deleted field whose number is reserved", () => {
    edit("announcements", FIELD, "reserved 1;");
    const { status, stderr } = check();
    assert.equal(status, 0, stderr);
  });

  it("does not record a breaking change", () => {
    edit("announcements", FIELD, "");
    assertFails(check("--record"), /"managers".* was deleted/);
    assert.deepEqual(
      readFileSync(join(folder, "released.binpb")),
      readFileSync(join(root, "proto/released.binpb")),
    );
  });

  it("fails without a baseline", () => {
    rmSync(join(folder, "released.binpb"));
    assertFails(check(), /released\.binpb/);
  });
});
