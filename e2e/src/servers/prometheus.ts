import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { unpackPackages } from "../../../tools/src/debian-packages.ts";
import { CACHE } from "../conformance/go.ts";

/** The path of Debian's `prometheus` or `promtool`. The package is only unpacked: installing it would start a server. */
export function prometheusProgram(name: "prometheus" | "promtool"): string {
  const dir = join(CACHE, "debian-bookworm-prometheus");
  unpackPackages(dir, "bookworm", ["prometheus"]);
  return join(dir, "usr/bin", name);
}

/** Validates metrics with `promtool check metrics`. */
export function assertValidMetrics(input: string): void {
  const { status, stdout, stderr } = spawnSync(prometheusProgram("promtool"), ["check", "metrics"], {
    input,
  });
  assert.equal(status, 0, `${stdout}${stderr}`);
}
