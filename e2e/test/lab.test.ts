// The shortest test with a lab. The tests of the README's commands run it in place of the whole of `npm test`.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";
import { creel } from "../src/clients/cli.ts";
import { useLab } from "../src/lab/fixture.ts";

describe("a lab", () => {
  const fixture = useLab({ nodes: 1, join: false });

  it("runs the creeld of this checkout", async () => {
    const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8"));
    const running = await creel(fixture.lab).ok("version", "--format", "{{.Server.Version}}");
    assert.ok(running.endsWith(version), running);
  });
});
