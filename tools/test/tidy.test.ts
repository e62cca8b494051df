import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../src/root.ts";
import { checkAnchors } from "../src/tidy/anchors.ts";
import { checkCycles } from "../src/tidy/cycles.ts";
import { checkClosedFeatures, checkCoreKinds } from "../src/tidy/features.ts";
import type { Source } from "../src/tidy/files.ts";
import { checkLayers, LAYERS } from "../src/tidy/layers.ts";
import { checkPolicy } from "../src/tidy/policy.ts";
import { checkReference } from "../src/tidy/reference.ts";
import { checkStrayTests } from "../src/tidy/stray-tests.ts";
import { checkSwallowedErrors } from "../src/tidy/swallowed.ts";
import { checkAssertionsInWaits } from "../src/tidy/waits.ts";

const source = (path: string, text: string): Source => ({ path, text, lines: text.split("\n") });

describe("tidy", () => {
  it("rejects an import from a higher layer, and a file that is in no layer", () => {
    const count = (path: string, text: string): number =>
      checkLayers([source(`manager/src/${path}`, text)]).length;
    assert.equal(count("state/a.ts", 'import { b } from "../diagnostics/b.ts";'), 1);
    assert.equal(count("cluster/ca/a.ts", 'import type { Manager } from "../../manager.ts";'), 1);
    assert.equal(count("leader/a.ts", 'export { FEATURES } from "../all-features.ts";'), 1);
    assert.equal(count("leader/a.ts", 'await import("../features/services/jobs/runs.ts");'), 1);
    assert.equal(count("helpers/a.ts", ""), 1);
    assert.equal(
      checkLayers([source("shared/src/util/a.ts", 'import { b } from "../policy/b.ts";')]).length,
      1,
    );
    assert.equal(count("diagnostics/a.ts", 'import { b } from "../state/b.ts";'), 0);
    assert.equal(count("features/services/jobs/a.ts", 'import { b } from "../../network/sites/b.ts";'), 0);
    assert.equal(count("features/network/sites/a.ts", 'import { b } from "../../services/jobs/b.ts";'), 1);
    assert.equal(count("features/jobs/a.ts", ""), 1);
  });

  it("enforces the order of layers that each README shows", () => {
    for (const [folder, layers] of Object.entries(LAYERS)) {
      const readme = readFileSync(join(root, folder.replace(/src\/$/, ""), "README.md"), "utf8");
      const [table = ""] = /^\| layer \|.*?\n(?!\|)/ms.exec(readme) ?? [];
      const shown = [...table.matchAll(/^\| \[?`(.+?)`/gm)].map(([, name]) => name);
      assert.deepEqual(shown, layers);
    }
  });

  it("keeps a closed feature's code and records in its folder", () => {
    const count = (path: string, from: string): number =>
      checkClosedFeatures([source(`manager/src/${path}`, `import { x } from "${from}";`)]).length;
    assert.equal(count("features/network/sites/list.ts", "@creel/shared/kinds/sleep"), 1);
    assert.equal(count("features/deployment/stacks/deployments/loop.ts", "../../previews/copy.ts"), 1);
    assert.equal(count("features/operations/drains/data.ts", "../../services/sleep/loop.ts"), 1);
    assert.equal(count("features/services/sleep/loop.ts", "@creel/shared/kinds/sleep"), 0);
    assert.equal(count("state/feature-state/sleep-state.ts", "@creel/shared/kinds/sleep"), 0);
  });

  it("finds a test file that no stage would run", () => {
    const count = (...paths: string[]): number =>
      checkStrayTests(paths.map((path) => source(path, ""))).length;
    assert.equal(count("bus/tests/a.test.ts", "bus/src/a.test.ts", "e2e/a.test.ts", "bus/test/a.spec.ts"), 4);
    assert.equal(count("bus/test/a/b.long.test.ts", "e2e/release/a.test.ts", "bus/src/spec.ts"), 0);
  });

  it("finds an assertion in until, or in a wrapper of it, that has no reason", () => {
    const check = (...lines: string[]): string[] =>
      checkAssertionsInWaits([
        source("e2e/a.ts", ['import {} from "./src/wait.ts";', ...lines].join("\n")),
      ]).map((complaint) => complaint.split(":")[1] ?? "");
    assert.deepEqual(
      check('  await untilSlowly("a", async () => {', "    assert.ok(a);", "  });", "  assert.ok(b);"),
      ["3"],
    );
    assert.deepEqual(check('for (const a of await until("a", all))', "  assert.ok(a);"), []);
    assert.deepEqual(check("await until(", '  "a",', "  async () => assertSame(a),", ");"), ["4"]);
    assert.deepEqual(check('await until("a", async () => assert.ok(a));'), ["2"]);
    assert.deepEqual(
      check('await until("a", async () => {', "  // Never false.", "  assert.ok(a);", "});"),
      [],
    );
    assert.deepEqual(
      check('assert.ok(await until("a", a));', 'await eventually("b", () => assert.ok(b));'),
      [],
    );
  });

  it("keeps the records of features out of the store and the scheduler", () => {
    const count = (path: string, from: string): number =>
      checkCoreKinds([source(`manager/src/${path}`, `import { x } from "${from}";`)]).length;
    assert.equal(count("state/store/view.ts", "@creel/shared/kinds/failover"), 1);
    assert.equal(count("state/store/view.ts", "@creel/shared/kind"), 0);
    assert.equal(count("orchestration/scheduler/volumes.ts", "@creel/shared/kinds/docker"), 1);
    assert.equal(count("state/locations/leases.ts", "@creel/shared/kinds/failover"), 0);
  });

  it("finds links to headings that are not there, and pages that the manual does not list", () => {
    const page = source("docs/a.md", "# A\n## What `creel up` does\n## A\n```\n# comment\n```\n[x](#a-1)");
    const check = (index: string): string[] => checkAnchors([page, source("docs/README.md", index)]);
    assert.deepEqual(check("[a](a.md) [b](a.md#what-creel-up-does)"), []);
    assert.deepEqual(check("[b](a.md#comment)"), [
      "docs/README.md:1: docs/a.md has no heading #comment",
      "docs/README.md does not list docs/a.md",
    ]);
  });

  it("lets only the policy read a service's labels", () => {
    const count = (path: string, text: string): number => checkPolicy([source(path, text)]).length;
    for (const text of [
      'spec.labels["creel.drain"]',
      'const LABEL = "creel.standby";',
      'name.startsWith("creel.http.")',
      "/^creel\\.backup/.test(name)",
      "import { readLabel }",
      "{ ...task.container.labels, ...labels }",
      "{ ...labels, ...deploy?.labels }",
    ]) {
      assert.equal(count("manager/src/a.ts", text), 1, text);
      assert.equal(count("shared/src/policy/a.ts", text), 0, text);
    }
    for (const text of [
      '{ "creel.backup": "false" }',
      '"add the label creel.standby"',
      'node.labels["creel.ssh"]',
    ])
      assert.equal(count("manager/src/a.ts", text), 0, text);
  });

  it("wants each label and environment variable of the code in the reference", () => {
    const complaints = (text: string): string => checkReference([source("cli/src/a.ts", text)]).join();
    for (const known of ['labels["creel.drain"]', 'name.startsWith("creel.http.")', "process.env.CREEL_HOST"])
      assert.equal(complaints(known), "");
    assert.match(complaints('labels["creel.drainage"]'), /a\.ts:1: the label creel\.drainage is not in/);
    assert.match(complaints('name.startsWith("creel.tcp.")'), /the label creel\.tcp\. is not in/);
    for (const text of ["process.env.SHADE", 'option.env("SHADE")', "env.SHADE", 'lookup("COMPOSE_SHADE")'])
      assert.match(complaints(text), /the variable \w*SHADE is not in/, text);
  });

  it("wants a reason for each way to drop an error", () => {
    const complaints = (text: string) => checkSwallowedErrors([source("cli/src/a.ts", text)]).length;
    for (const text of [
      "// REASON\nawait work().catch(() => undefined);",
      '// REASON\nawait work().catch((_error) => "none");',
      "// REASON\nawait work().catch(async () => new Map<string, number>());",
      "// REASON\nawait work().catch(() => [] as string[]);",
      "// REASON\nawait work().catch(() => {\n  return 0;\n});",
      "// REASON\nawait work().then(use, () => false);",
      "try {\n  work();\n} catch (_error) {\n  // REASON\n}",
      "work().then(\n  (all) => {\n    use(all);\n  },\n  // REASON\n  () => false,\n);",
      "try {\n  work();\n} catch {\n  // REASON\n  return [];\n}",
    ]) {
      assert.equal(complaints(text), 0, text);
      assert.equal(complaints(text.replace(/ *\/\/ REASON\n/, "")), 1, text);
    }
  });

  it("wants one for existsSync where a missing file lets data be removed", () => {
    const complaints = (path: string, text: string) => checkSwallowedErrors([source(path, text)]).length;
    const text = "if (!existsSync(copy)) remove();";
    assert.equal(complaints("worker/src/volumes/a.ts", text), 1);
    assert.equal(complaints("worker/src/volumes/a.ts", `// REASON\n${text}`), 0);
    assert.equal(complaints("cli/src/a.ts", text), 0);
  });

  it("wants one in Rust too, unless dropping the error is harmless by its kind", () => {
    const complaints = (text: string, path = "runtime-native/net/src/a.rs") =>
      checkSwallowedErrors([source(path, text)]).length;
    for (const statement of [
      "let _ = work();",
      "let _: Result<()> = work()\n  .await;",
      "_ = work();",
      "work()\n  .ok();",
      "drop(fs::remove_file(path));",
      "drop(work().await);",
    ]) {
      assert.equal(complaints(`let a = 1;\n${statement}\nlet _ = sender.send(a);`), 1, statement);
      assert.equal(complaints(`// REASON\n${statement}`), 0, statement);
      assert.equal(complaints(statement, "runtime-native/net/tests/a.rs"), 0, statement);
      assert.equal(complaints(`impl Drop for A {\n  ${statement}\n}\n${statement}`), 1, statement);
    }
    for (const text of [
      "let found = work().ok();",
      "_ = tick() => {}",
      "let _ = timeout(LIMIT, work).await;",
    ])
      assert.equal(complaints(text), 0, text);
  });

  it("sees a circle through a dynamic import, and one among the modules of any crate", () => {
    const crate = "tools/native/new/src";
    for (const files of [
      [source("cli/src/a.ts", 'import { b } from "./b.ts";'), source("cli/src/b.ts", 'import("./a.ts");')],
      [source(`${crate}/a.rs`, "use crate::b::B;"), source(`${crate}/b.rs`, "use crate::a::A;")],
    ]) {
      assert.equal(checkCycles(files).length, 2);
      assert.deepEqual(checkCycles(files.slice(1)), []);
    }
  });
});
