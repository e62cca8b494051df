import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { root } from "../src/root.ts";
import { checkMachine, type Machine } from "../src/setup/machine.mjs";
import { parseDepInfo } from "../src/setup/native.mjs";
import { pinnedNode } from "../src/setup/pinned-node.mjs";
import { planOf } from "../src/setup/plan.mjs";
import { progressOf } from "../src/setup/progress.mjs";
import { isFresh, runStep, type Step } from "../src/setup/step.mjs";

describe("a setup step", () => {
  const printError = console.error;
  let dir: string;
  let printed: string[];
  const write = (path: string, text = "new"): void => {
    mkdirSync(dirname(join(dir, path)), { recursive: true });
    writeFileSync(join(dir, path), text);
  };
  const step: Step = {
    title: "compiling",
    stamp: "build/stamp",
    inputs: ["runtime-native", "config"],
    outputs: ["out"],
    run: async () => write("out"),
  };
  const run = (changes: Partial<Step> = {}): Promise<void> => runStep({ ...step, ...changes }, dir);

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-setup-"));
    write("runtime-native/apparmor.profile", "old");
    printed = [];
    console.error = (line: string) => printed.push(line);
  });
  afterEach(() => {
    console.error = printError;
    rmSync(dir, { recursive: true });
  });

  it("does not run again for the same content, or for files that tools wrote", async () => {
    await run();
    write("runtime-native/apparmor.profile", "old");
    write("runtime-native/target/debug/engine");
    write("runtime-native/x/node_modules/y");
    await run({ run: () => assert.fail("it ran again") });
  });

  const changes: Record<string, () => void> = {
    "an edit of any kind of file": () => write("runtime-native/apparmor.profile"),
    "a new file in a source directory named target": () => write("runtime-native/src/target/table"),
    "a rename": () =>
      renameSync(join(dir, "runtime-native/apparmor.profile"), join(dir, "runtime-native/other")),
    "a deleted input": () => rmSync(join(dir, "runtime-native/apparmor.profile")),
    "an input that did not exist before": () => write("config"),
    "a deleted output": () => rmSync(join(dir, "out")),
    "a damaged output": () => write("out", ""),
  };
  for (const [name, change] of Object.entries(changes))
    it(`notices ${name}`, async () => {
      await run();
      assert.ok(isFresh(step, dir));
      change();
      assert.ok(!isFresh(step, dir));
    });

  it("notices other settings", async () => {
    await run({ settings: "rustc 1" });
    assert.ok(!isFresh({ ...step, settings: "rustc 2" }, dir));
  });

  it("notices an edit during its run", async () => {
    write("out");
    await run({ run: async () => write("config") });
    assert.ok(!isFresh(step, dir));
  });

  it("fails, without a check mark, if its program succeeds but creates nothing", async () => {
    await assert.rejects(
      run({ run: (exec) => exec(process.execPath, ["-v"]) }),
      /compiling failed: it did not create out/,
    );
    assert.doesNotMatch(printed.join(), /✓/);
  });

  it("reports its program's failure, and distrusts the output even once the edit is reverted", async () => {
    await run();
    write("config");
    const script = "process.stderr.write('syntax error'); process.exitCode = 3";
    await assert.rejects(run({ run: (exec) => exec(process.execPath, ["-e", script]) }), {
      message: /exit code 3/,
      output: "syntax error",
    });
    rmSync(join(dir, "config"));
    assert.ok(!isFresh(step, dir));
  });

  it("fails if the tool read a source that is not among the inputs", async () => {
    const covered = [join(dir, "runtime-native/a"), "node_modules/b", join(dir, "../toolchain")];
    await assert.rejects(
      run({ filesRead: () => [...covered, "runtime-native/../config2"] }),
      /it reads config2:/,
    );
    await run({ filesRead: () => covered });
  });

  it("shows cargo's progress as crates done of total", () => {
    const bar = (done: number) => `    Building [=>      ] ${done}/410: syn, libc   \r`;
    assert.equal(progressOf(`${bar(7)}${bar(8)}   Compiling log v0.4.0\n`), "8 of 410 crates");
    assert.equal(progressOf("  Downloaded a\n  Downloaded b\n"), "Downloaded b");
  });

  it("learns from cargo what was read, also in a path with spaces", () => {
    assert.deepEqual(parseDepInfo("/a\\ b/out: /a\\ b/main.rs /c.txt\n"), ["/a b/main.rs", "/c.txt"]);
  });
});

describe("what setup asks of the machine", () => {
  const linux: Machine = {
    platform: "linux",
    node: "20.19.0",
    versionOf: () => "cargo 1.200.0",
  };
  const check = (line: string, changes: Partial<Machine>): void => {
    const [command = "", ...args] = line.split(" ");
    checkMachine(planOf(command, args), { ...linux, ...changes });
  };

  it("is only Node for unit tests, the list of stages and the client", () => {
    for (const line of ["test --unit", "test --long --list", "build-client", "package-client"])
      for (const platform of ["linux", "darwin", "win32"]) check(line, { platform, versionOf: assert.fail });
    assert.deepEqual(planOf("test", ["types", "--unit"]), { program: "tools/test.ts" });
  });

  it("is root only to run containers", () => {
    for (const line of ["build", "package", "release"]) assert.equal(planOf(line, []).root, undefined);
    for (const line of ["start", "test"]) assert.ok(planOf(line, []).root);
  });

  it("is named when it is missing", () => {
    assert.throws(() => check("test --unit", { node: "20.9.0" }), /Node 20.19/);
    assert.throws(() => check("test", { platform: "darwin" }), /Linux is needed.*test:unit/);
    assert.throws(() => check("build", { versionOf: () => undefined }), /Rust toolchain/);
    assert.throws(() => check("build", { versionOf: () => "cargo 1.9.0" }), /rustup update/);
    assert.throws(
      () => check("build", { versionOf: (name) => (name === "cc" ? undefined : "cargo 1.200.0") }),
      /C compiler/,
    );
  });
});

describe("the pinned Node", () => {
  it("is locked at one version for Linux and its major version elsewhere, and needs no install script", () => {
    const { packages } = JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8"));
    for (const platform of ["linux x64", "linux arm64", "darwin x64", "darwin arm64", "win32 x64"]) {
      const { name, path } = pinnedNode(...(platform.split(" ") as [string, string]));
      const { os, cpu, version, bin, hasInstallScript } = packages[`node_modules/${name}`];
      // Not every release is published for every platform.
      const compared = (text: string) => (os === "linux" ? text : text.split(".")[0]);
      assert.deepEqual(
        [`${os} ${cpu}`, compared(version), bin.node, hasInstallScript],
        [platform, compared(pinnedNode("linux", "x64").version), `bin/${basename(path)}`, undefined],
      );
    }
    assert.equal(process.versions.node, pinnedNode().version);
    assert.throws(() => pinnedNode("aix", "ppc64"), /aix on ppc64 is not supported/);
  });
});
