import assert from "node:assert/strict";
import { mkdirSync } from "node:fs";
import type { Check } from "./suite.ts";
import { run } from "./tools.ts";

const SUITE = "/opt/creel/guest/oci";
const RUNTIME = "/usr/bin/creel-runtime";
const BUNDLES = "/var/tmp/validation";

/**
 * The tests of the OCI validation suite whose results can differ on cgroup v2. The suite cannot read limits there.
 * The whole suite runs on v1 (e2e/test/oci/validation.long.test.ts).
 */
export const TESTS = [
  "create",
  "default",
  "linux_devices",
  "linux_ns_nopath",
  "linux_uid_mappings",
  "process_capabilities",
  "state",
];

async function runTest(name: string): Promise<void> {
  mkdirSync(BUNDLES, { recursive: true, mode: 0o755 });
  const environment = ["env", "-C", SUITE, `RUNTIME=${RUNTIME}`, `TMPDIR=${BUNDLES}`];
  // In a new mount namespace, so that no mount outlives the test.
  const { stdout, stderr } = await run("unshare", "--mount", ...environment, `${SUITE}/tests/${name}`);
  const lines = stdout.split("\n");
  assert.deepEqual(
    lines.filter((line) => /^\s*not ok /.test(line)),
    [],
  );
  assert.ok(
    lines.some((line) => /^\s*ok /.test(line)),
    stderr,
  );
}

/** The OCI validation suite, run against `creel-runtime`. */
export const validationChecks: Check[] = TESTS.map((name) => ({
  name: `creel-runtime passes the OCI validation test ${name}`,
  check: () => runTest(name),
}));
