import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdtempSync, readFileSync, rmdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { Lab } from "../../tools/src/lab/lab.ts";
import { startTimeOf } from "../../tools/src/lab/state.ts";
import { root } from "../../tools/src/root.ts";
import { rustHomes } from "../../tools/src/setup/sudo.mjs";
import { program } from "../src/clients/cli.ts";
import { Reader, stepsOf, suggestedCommands } from "../src/clients/tutorial.ts";
import { assertNothingLeft, tracesOf } from "../src/inspect/lab-leaks.ts";
import { until } from "../src/wait.ts";

const node = join(root, "node_modules/.bin/node");
const setup = join(root, "tools/setup.mjs");
/** A run within this one has the same tier and area, so that setup keeps the programs that the other tests use, and installs nothing. */
const TIER = process.env.CREEL_TEST_LONG ? ["--long"] : [];
const SHORT_RUN = [...TIER, "test/lab.test"];

describe("the README's commands", () => {
  /** Asserts that the lab named in `output` has left nothing behind. */
  const nothingLeft = (output: string) => {
    const [, dir] = /lab of three nodes in (\S+)/.exec(output)!;
    const [, id] = /bridge (lab-[0-9a-f]+)/.exec(output)!;
    return assertNothingLeft({ dir: dir!, id: id!, namespaces: new Set() });
  };
  let env: NodeJS.ProcessEnv;
  let home: string;
  beforeEach(() => {
    home = mkdtempSync(join(tmpdir(), "ce-"));
    env = {
      ...process.env,
      TMPDIR: mkdtempSync(join(tmpdir(), "ce-")),
      DOCKER_CONFIG: join(home, ".docker"),
      // Otherwise npm asks its registry for a newer version of itself.
      npm_config_update_notifier: "false",
    };
  });
  afterEach(() => {
    assert.equal(program(join(root, "bin/creel"), ["lab", "ls", "-q"], { env }).stdout, "");
    rmSync(home, { recursive: true });
    rmdirSync(env.TMPDIR!);
  });

  it("npm start -- --once: three hosts run six replicas, all of which answer, and everything is removed", async () => {
    const result = program(node, [setup, "start", "--once"], { env });
    assert.equal(result.code, 0, result.stdout + result.stderr);
    assert.match(
      result.stdout,
      /3 hosts, 6 replicas: 180 requests to 3 addresses, answered by all 6 replicas in turn/,
    );
    assert.match(result.stdout, /REPLICA +RUNS ON +VIA node1 +VIA node2 +VIA node3 +ANSWERS/);
    await nothingLeft(result.stdout);
  });

  it("the README's commands and those of npm start work in one shell, and so does npm test after them", async () => {
    const readme = readFileSync(join(root, "README.md"), "utf8");
    const [start, test] = readme.match(/(?<=^ {4})npm \w+/gm) ?? [];
    // With dash between npm and its script, the exit code after Ctrl-C would be dash's.
    const reader = new Reader(home, { ...env, ...rustHomes(), npm_config_script_shell: "bash" });
    reader.replacements.set("hello.yaml", join(home, "hello.yaml"));
    const succeed = async (commands: string) => {
      const { code, output } = await reader.type(commands);
      assert.equal(code, 0, `${commands}\n${output}`);
      return output;
    };
    const passTests = async () =>
      assert.match(await succeed(`${test} -- ${SHORT_RUN.join(" ")}`), /^1 passed, 0 failed$/m);
    const log = join(home, "start.log");
    const output = () => readFileSync(log, "utf8");
    // With job control, the demo has a process group of its own, as in a terminal.
    await succeed(`cd "${root}"; : > ${log}; set -m; ${start} >> ${log} 2>&1 & demo=$!; set +m`);
    let stopped: { code: number };
    try {
      await until(
        "the live table",
        async () => /requests in the last seconds, 0 failed/.test(output()),
        90_000,
      );
      assert.match(await succeed("docker --context lab service ls"), /whoami +replicated +6\/6/);
      await passTests();
      const steps = stepsOf("lab", "README.md");
      assert.equal(steps.length, 4);
      for (const step of steps) await reader.follow(step);
      assert.match(await succeed(suggestedCommands(output())), /node2 +Ready.*task: whoami\./s);
      await passTests();
    } finally {
      stopped = await reader.type("kill -INT -- -$demo; wait $demo");
      reader.close();
    }
    assert.equal(stopped.code, 0, output());
    await nothingLeft(output());
  });

  for (const [signal, code, target] of [
    ["SIGINT", 130, "its process group, as by Ctrl-C"],
    ["SIGTERM", 143, "itself alone"],
  ] as const)
    it(`npm test: leaves no lab and no stage after ${signal} to ${target}`, async () => {
      const hooks = join(home, "hooks.mjs");
      const hold = `console.log("held", process.pid); return new Promise(() => {})`;
      writeFileSync(hooks, `export const mochaHooks = { afterEach() { ${hold}; } };`);
      const child = spawn(node, [setup, "test", ...SHORT_RUN], {
        env: { ...env, MOCHA_OPTIONS: `--require ${hooks}` },
        detached: true,
      });
      let output = "";
      for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk) => (output += chunk));
      const closed = once(child, "close");
      const stage = Number(await until("the test", async () => /^held (\d+)/m.exec(output)?.[1], 90_000));
      const [state] = globSync(join(env.TMPDIR!, "*/lab.json"));
      const traces = tracesOf(Lab.open(dirname(state!)));
      process.kill(signal === "SIGINT" ? -child.pid! : child.pid!, signal);
      assert.deepEqual(await closed, [code, null], output);
      assert.equal(startTimeOf(stage), undefined);
      await assertNothingLeft(traces);
      // A killed test leaves its own temporary files. The hook checks that nothing else is there.
      for (const dir of globSync(join(env.TMPDIR!, "ce-docker-*"))) rmSync(dir, { recursive: true });
    });

  it("npm start | head: everything is removed [long]", async () => {
    const result = program("bash", ["-c", '"$0" "$1" start | head -n 2', node, setup], { env });
    await nothingLeft(result.stdout);
  });

  it("reports a missing Rust toolchain in one sentence", () => {
    const cargo = program(node, [setup, "start", "--once"], {
      env: { ...env, PATH: join(root, "node_modules/.bin") },
    });
    assert.equal(cargo.code, 1);
    assert.match(cargo.stderr, /^creel: a Rust toolchain is needed: .*\n$/);
  });
});

describe("the README's commands without privileges", () => {
  const DOCKER_CAPABILITIES =
    "chown dac_override fowner fsetid kill setgid setuid setpcap net_bind_service net_raw sys_chroot mknod audit_write setfcap";
  const bounds = `--bounding-set=-all,+${DOCKER_CAPABILITIES.replaceAll(" ", ",+")}`;
  const asInDocker = (...args: string[]) =>
    program("setpriv", [bounds, "--inh-caps=-all", node, setup, ...args]);

  it("name the remedy before they build anything, with the capabilities of a Docker container", () => {
    for (const args of [["start"], ["test", "--no-skip"]]) {
      const { code, stderr } = asInDocker(...args);
      assert.equal(code, 1);
      assert.match(stderr, /^creel: containers cannot run here, .*namespaces.*--privileged.*\n$/);
    }
  });

  it("npm test runs what it can, and reports the rest as skipped", () => {
    const { code, stdout, stderr } = asInDocker("test", ...TIER, "rustfmt", "test/wait.test");
    assert.equal(code, 0, stdout + stderr);
    assert.match(
      stdout,
      /Skipped, because root cannot create namespaces.*\n {2}e2e: wait\n1 passed, 0 failed, 1 skipped\n$/,
    );
  });

  it("npm start asks for root if the user has no sudo", () => {
    // The user can still read a checkout and a toolchain in another's home directory.
    const user = [
      "--reuid=65534",
      "--clear-groups",
      "--inh-caps=+dac_override",
      "--ambient-caps=+dac_override",
    ];
    const { code, stderr } = program("setsid", ["--wait", "setpriv", ...user, node, setup, "start"]);
    assert.equal(code, 1);
    assert.match(stderr, /^creel: containers cannot run here, because .*sudo.* as root\n$/m);
  });
});
