import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkPrograms } from "../src/commands/doctor/programs.ts";

describe("the programs for volumes", () => {
  it("restic is reported as missing if it is not installed", () => {
    assert.equal(checkPrograms()[0]!.status, "ok");
    const [{ status, means } = { status: "", means: "" }] = checkPrograms("/nowhere", "/nowhere");
    assert.equal(status, "poor");
    assert.match(means, /install the package restic/);
  });

  it("an outdated restic is rejected, and an untested newer one gets a warning", () => {
    const dir = mkdtempSync(join(tmpdir(), "restic-"));
    const verdicts = ["0.12.1", "0.14.0", "0.19.1", "0.20.0", "1.0.0"].map((version) => {
      writeFileSync(join(dir, "restic"), `#!/bin/sh\necho restic ${version} compiled with go\n`, {
        mode: 0o755,
      });
      return checkPrograms(undefined, dir)[0]?.means.match(/cannot|tested|^$/)?.[0];
    });
    rmSync(dir, { recursive: true });
    assert.deepEqual(verdicts, ["cannot", "", "", "tested", "tested"]);
  });
});
