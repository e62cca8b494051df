import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, rmdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { root } from "../../tools/src/root.ts";
import { program } from "../src/clients/cli.ts";
import { Reader, stepsOf, suggestedCommands } from "../src/clients/tutorial.ts";
import { assertNothingLeft } from "../src/inspect/lab-leaks.ts";
import { until } from "../src/wait.ts";

const node = join(root, "node_modules/.bin/node");
const setup = join(root, "tools/setup.mjs");

describe("the README's first command", () => {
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

  it("npm start: runs until Ctrl-C, and the README's and its own examples work in its lab [main]", async () => {
    const reader = new Reader(home);
    const child = spawn(node, [setup, "start"], { env, stdio: ["ignore", "pipe", "pipe"] });
    let output = "";
    child.stdout.on("data", (chunk) => (output += chunk));
    child.stderr.on("data", (chunk) => (output += chunk));
    const closed = new Promise<number | null>((resolve) => child.on("close", resolve));
    try {
      await until(
        "the live table",
        async () => /requests in the last seconds, 0 failed/.test(output),
        90_000,
      );
      assert.match(
        program("docker", ["--context", "lab", "service", "ls"], { env }).stdout,
        /whoami +replicated +6\/6/,
      );
      const steps = stepsOf("lab", "README.md");
      assert.equal(steps.length, 4);
      for (const step of steps) await reader.follow(step);
      const suggested = await reader.type(suggestedCommands(output));
      assert.equal(suggested.code, 0, suggested.output);
      assert.match(suggested.output, /node2 +Ready.*task: whoami\./s);
    } finally {
      reader.close();
      child.kill("SIGINT");
    }
    assert.equal(await closed, 0, output);
    await nothingLeft(output);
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

  it("name the remedy before they build anything, with the capabilities of a Docker container [main]", () => {
    for (const args of [["start"], ["test", "--no-skip"]]) {
      const { code, stderr } = asInDocker(...args);
      assert.equal(code, 1);
      assert.match(stderr, /^creel: containers cannot run here, .*namespaces.*--privileged.*\n$/);
    }
  });

  it("npm test runs what it can, and reports the rest as skipped [main]", () => {
    // The same tier and area, so that setup keeps the programs that the other tests are using, and installs nothing.
    const tier = process.env.CREEL_TEST_LONG ? ["--long"] : [];
    const { code, stdout, stderr } = asInDocker("test", ...tier, "rustfmt", "test/wait.test");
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
