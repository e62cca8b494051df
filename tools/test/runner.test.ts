import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setImmediate } from "node:timers/promises";
import { root } from "../src/root.ts";
import { areaOf } from "../src/testing/areas.ts";
import { unpacksFromDebian } from "../src/testing/imports.ts";
import { releaseStages } from "../src/testing/release-stages.ts";
import { runStage, schedule } from "../src/testing/run.ts";
import { withoutSkipped } from "../src/testing/skips.ts";
import { type Stage, selectStages } from "../src/testing/stage.ts";
import { stagesOf } from "../src/testing/stages.ts";
import { listFiles } from "../src/tidy/files.ts";

const filesOf = (stages: Stage[]) => [...new Set(stages.flatMap(({ files = [] }) => files))].sort();
const needsOf = (stages: Stage[]) => stages.flatMap(({ needs = [] }) => needs);
const stage = (name: string, more: Partial<Stage> = {}): Stage => ({ name, area: "a", command: [], ...more });

describe("the test runner", () => {
  it("runs every test file in the long tier, and all but the long ones in the quick tier", () => {
    const all = listFiles(
      "*.test.ts",
      "*.test.tsx",
      "*.test.mjs",
      "*.test.js",
      ":!runtime-native/vendor",
    ).sort();
    const stages = stagesOf("long");
    assert.deepEqual(filesOf(stages), all);
    assert.deepEqual(
      filesOf(stagesOf("quick")),
      all.filter((file) => !/\.long\.|^e2e\/release\//.test(file)),
    );
    // Results and logs are kept by name.
    assert.equal(new Set(stages.map(({ name }) => name)).size, stages.length);
    assert.throws(() => releaseStages(["new.test.ts"]), /is in no stage/);
    assert.equal(areaOf("build/suites/buildah.long.test.ts"), "build-suites");
    assert.throws(() => areaOf("new.test.ts"), /is in no area/);
  });

  it("has an area for each alias in package.json", () => {
    const aliases = readFileSync(join(root, "package.json"), "utf8").matchAll(/"e2e:\w+": ".* (.*)"/g);
    const areas = new Set(stagesOf("long").map(({ area }) => area));
    assert.deepEqual(new Set([...aliases].map(([, area = ""]) => areas.has(area))), new Set([true]));
  });

  it("splits the quick tier into two parts that leave nothing out", () => {
    const [main, rest, all] = [stagesOf("quick", "main"), stagesOf("quick", "rest"), stagesOf("quick")];
    const isEndToEnd = ({ name }: Stage) => name.startsWith("e2e");
    const others = (stages: Stage[]) =>
      stages
        .filter((each) => !isEndToEnd(each))
        .map(({ name }) => name)
        .sort();
    assert.deepEqual(others([...main, ...rest]), others(all));
    assert.deepEqual(filesOf(rest.filter(isEndToEnd)), filesOf(all.filter(isEndToEnd)));
    // A tagged test in a file that is only imported would run in neither part.
    const tagged = globSync("e2e/**/*.ts", { cwd: root, exclude: ["**/node_modules"] }).filter((file) =>
      / \[main\]["`']/.test(readFileSync(join(root, file), "utf8")),
    );
    assert.deepEqual(filesOf(main.filter(isEndToEnd)), tagged.sort());
  });

  it("needs only Node for the unit tier, and for a selection only its packages", () => {
    assert.deepEqual(needsOf(stagesOf("unit")), []);
    assert.ok(stagesOf("unit").every(({ command }) => command[0] === process.execPath));
    assert.deepEqual(needsOf(selectStages(stagesOf("quick"), ["tidy"])), []);
    assert.ok(!needsOf(stagesOf("quick")).includes("qemu-system-x86_64"));
  });

  it("runs the files of an area that share labs in one stage", () => {
    const users = globSync("e2e/test/**/*.test.ts", { cwd: root })
      .map((file) => file.replaceAll("\\", "/"))
      .filter((file) => /\buseShared\w+\(/.test(readFileSync(join(root, file), "utf8")));
    assert.notDeepEqual(users, []);
    assert.deepEqual(
      filesOf(stagesOf("long").filter(({ name }) => name.endsWith("shared lab"))),
      users.sort(),
    );
  });

  it("skips only the stages and files whose needs are missing, each with the reason", () => {
    const stages = [
      stage("plain"),
      stage("root", { root: true, needs: ["curl"] }),
      stage("browser", { needs: ["curl", "chromium"] }),
      stage("some", { files: ["x", "y"], fileNeeds: { y: ["chromium"] } }),
      stage("none", { files: ["z"], fileNeeds: { z: ["chromium"] } }),
    ];
    const why = (need: string) => (need === "chromium" ? "no apt" : undefined);
    const { stages: left, skipped } = withoutSkipped(stages, why, "no cgroups");
    assert.deepEqual(left, [stages[0], { ...stages[3], files: ["x"] }]);
    assert.deepEqual(
      skipped.map(({ name, reason }) => `${name}: ${reason}`),
      ["root: no cgroups", "browser: no apt", "y: no apt", "z: no apt"],
    );
    assert.deepEqual(
      withoutSkipped(stages, () => undefined),
      { stages, skipped: [] },
    );
  });

  it("knows which files download packages from Debian's archive", () => {
    assert.equal(unpacksFromDebian("e2e/test/docker/compose.test.ts"), true);
    assert.equal(unpacksFromDebian("e2e/test/services/flags.test.ts"), false);
  });

  it("selects by area, name or file, and refuses a word that selects nothing", () => {
    const stages = [
      stage("one", { area: "data", files: ["x"] }),
      stage("two", { files: ["stacks/data", "y"] }),
    ];
    assert.deepEqual(filesOf(selectStages(stages, ["data"])), ["x"]);
    assert.deepEqual(filesOf(selectStages(stages, ["one", "stacks/data"])), ["stacks/data", "x"]);
    assert.throws(() => selectStages(stages, ["data", "dta"]), /matches "dta". Areas: data, a/);
  });

  it("keeps to its width, to queues, and to stages that run alone", async () => {
    const running = new Set<string>();
    const seen: string[] = [];
    const stages = [
      stage("z", { alone: true }),
      stage("a", { queue: "q" }),
      stage("b", { queue: "q" }),
      stage("c"),
      stage("d"),
    ];
    await schedule(stages, 2, async ({ name }) => {
      seen.push([...running.add(name)].join(""));
      await setImmediate();
      running.delete(name);
    });
    assert.deepEqual(seen, ["a", "ac", "cb", "bd", "z"]);
  });

  it("counts a crash after passed tests as a failure", async () => {
    const command = [process.execPath, "-e", "console.log('3 passing'); process.exitCode = 1"];
    assert.partialDeepStrictEqual(await runStage(stage("crash", { command })), { passed: 3, failed: 1 });
  });

  it("counts tests that exit with 0 before their summary as a failure", async () => {
    const exits = stage("exit", { command: [process.execPath, "-e", "process.exit(0)"], files: ["x"] });
    assert.partialDeepStrictEqual(await runStage(exits), { passed: 0, failed: 1 });
  });

  it("fails for a rejection that is never handled, also after the last test", async () => {
    const dir = mkdtempSync(join(tmpdir(), "creel-runner-"));
    const file = join(dir, "late.cjs");
    const run = (body: string) => {
      writeFileSync(file, `it("a", async () => { ${body}; });`);
      return runStage(stage("late", { command: stagesOf("unit")[0]?.command ?? [], files: [file] }));
    };
    try {
      const late = await run(`setTimeout(() => Promise.reject(new Error("too late")), 500)`);
      assert.equal(late.failed, 1);
      assert.match(late.output, /too late/);
      const awaitedLate =
        "const p = Promise.reject(); await new Promise(setImmediate); await p.catch(() => {})";
      assert.partialDeepStrictEqual(await run(`setInterval(() => {}, 100); ${awaitedLate}`), {
        passed: 1,
        failed: 0,
      });
    } finally {
      rmSync(dir, { recursive: true });
    }
  });

  it("leaves tagged tests, and the hooks that only they need, to the long tier", () => {
    const dir = mkdtempSync(join(tmpdir(), "creel-runner-"));
    const file = join(dir, "tags.cjs");
    const run = (CREEL_TEST_LONG: string) =>
      spawnSync(process.execPath, ["node_modules/mocha/bin/mocha.js", file], {
        cwd: root,
        env: { ...process.env, CREEL_TEST_LONG },
        encoding: "utf8",
      }).stdout.match(/HOOK|\d passing/g);
    try {
      writeFileSync(
        file,
        `it("a", () => {}); describe("b", () => { before(() => console.log("HOOK")); it("c [long]", () => {}); });`,
      );
      assert.deepEqual([run(""), run("1")], [["1 passing"], ["HOOK", "2 passing"]]);
    } finally {
      rmSync(dir, { recursive: true });
    }
  });
});
