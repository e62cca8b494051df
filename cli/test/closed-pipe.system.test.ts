import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";

describe("a command whose reader has exited", () => {
  it("ends quietly, and does not claim success", async () => {
    const child = spawn(join(import.meta.dirname, "../../bin/creel"), ["completion", "bash"]);
    child.stdout.destroy();
    const [errors, [code]] = await Promise.all([child.stderr.toArray(), once(child, "exit")]);
    assert.deepEqual([code, errors], [141, []]);
  });
});
