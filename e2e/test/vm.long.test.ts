import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { checkoutDisk } from "../vm/checkout.ts";
import { suiteOf } from "../vm/guest/checks.ts";
import { SERVICE_GROUP } from "../vm/guest/service.ts";
import { checksIn, contains, type Item, type Machine, type Selection } from "../vm/guest/suite.ts";
import { bootAndCheck, type Report, TIMEOUT_MS } from "../vm/machine.ts";

const selection: Selection = {
  long: Boolean(process.env.CREEL_TEST_LONG),
  reverse: Boolean(process.env.CREEL_TEST_REVERSE),
  grep: process.env.CREEL_VM_GREP ?? "",
};
/** Each machine takes minutes. */
const MACHINES: Machine[] = selection.long ? ["v2", "v1", "old-kernel"] : ["v2"];
const TITLES: Record<Machine, string> = {
  v2: "with cgroup v2 only",
  v1: "with cgroup v1 only",
  "old-kernel": "with Linux 5.10",
};

/** Declares a suite for each of the guest's groups, and a test for each check. */
function declareTests(items: Item[], report: () => Report): void {
  for (const item of items) {
    if ("items" in item) describe(item.name, () => declareTests(item.items, report));
    else
      it(item.name, () => {
        const outcome = report().outcomes.get(item.name);
        assert.ok(outcome, "the machine stopped before this check");
        assert.ok(outcome.ok, outcome.detail);
      });
  }
}

describe("on a machine with systemd", () => {
  let directory: string | undefined;
  let checkout: string;

  before("makes a disk of this checkout", async function () {
    if (process.arch !== "x64") this.skip();
    // The first run compiles two test suites, and may wait for another stage's cargo.
    this.timeout(3_600_000);
    directory = mkdtempSync(join(tmpdir(), "creel-vm-"));
    checkout = join(directory, "checkout.ext4");
    await checkoutDisk(checkout, selection);
  });

  after(() => {
    if (directory) rmSync(directory, { recursive: true, force: true });
  });

  for (const machine of MACHINES)
    describe(TITLES[machine], () => {
      const suite = suiteOf(machine, selection);
      const checks = checksIn(suite);
      if (checks.length === 0) return;
      let report: Report;

      before("boots it, which takes minutes", async function () {
        this.timeout(TIMEOUT_MS + 300_000);
        report = await bootAndCheck(checkout, machine);
        const missing = checks.filter(({ name }) => !report.outcomes.has(name));
        const failed = [...report.outcomes.values()].some(({ ok }) => !ok);
        if (missing.length > 0 || failed) console.log(report.console);
        assert.notEqual(missing.length, checks.length, "the machine did not come up; its console is above");
      });

      declareTests(suite, () => report);

      it("all fixtures are cleaned up without errors", () => {
        assert.deepEqual(
          [...report.outcomes].filter(([name]) => !contains(suite, name)),
          [],
        );
      });

      if (contains(suite, SERVICE_GROUP))
        it("a published port is reachable from outside, and containers see the client's address", () => {
          assert.ok(report.fromOutside.length > 0, "no answer from outside");
          assert.match(report.fromOutside.join("\n"), /^client: 10\.0\.2\.2:/m);
        });
    });
});
