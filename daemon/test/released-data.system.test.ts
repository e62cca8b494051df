import assert from "node:assert/strict";
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdirSync, mkdtempSync, openSync, readFileSync, rmdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { OLDEST_PEER, VERSION } from "@creel/shared/version";
import { CONTENTS } from "./released-data/contents.ts";

const FIXTURES = join(import.meta.dirname, "released-data");
const BIN = join(import.meta.dirname, "../../bin");
const START_TIMEOUT_MS = 120_000;
/** The machine on which the fixtures were made, without a way out. Its arguments: the data root, and the command. */
const MACHINE = `
  hostname released1; ip link set lo up
  ip link add eth0 type veth peer name unused; ip address add 10.99.0.1/24 dev eth0; ip link set eth0 up; ip link set unused up
  mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /var/lib; mkdir /var/lib/creel; mount --bind "$0" /var/lib/creel
  echo {} > /run/daemon.json; exec "$@"`;
const NAMESPACES = ["--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc"];

describe("the data of every release", function () {
  this.timeout(2 * START_TIMEOUT_MS);
  let dir: string;
  let machine: ChildProcess | undefined;
  let closed: Promise<unknown> | undefined;
  const host = (): string => `unix://${dir}/creel.sock`;

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), "creel-released-"));
  });
  afterEach(async () => {
    machine?.kill("SIGKILL");
    await closed;
    const cgroups = globSync(`/sys/fs/cgroup/{,*/}${basename(dir)}/**/`);
    for (const cgroup of cgroups.sort().reverse()) rmdirSync(cgroup);
    rmSync(dir, { recursive: true, maxRetries: 10 });
  });

  async function creel(command: string): Promise<string> {
    const options = {
      cwd: FIXTURES,
      env: { PATH: process.env.PATH, DOCKER_CONFIG: dir, DOCKER_HOST: host() },
    };
    const { stdout, stderr } = await promisify(execFile)(join(BIN, "creel"), command.split(" "), options);
    return stdout + stderr;
  }

  async function startOn(version: string): Promise<void> {
    const [data, log] = [join(dir, "data"), join(dir, "log")];
    mkdirSync(data);
    const archive = join(FIXTURES, `${version}.tar.gz`);
    await promisify(execFile)("tar", [
      "--xattrs",
      "--xattrs-include=*",
      "--numeric-owner",
      "-xf",
      archive,
      "-C",
      data,
    ]);
    const creeld = [
      join(BIN, "creeld"),
      "--config-file=/run/daemon.json",
      "-H",
      host(),
      `--cgroup-parent=/${basename(dir)}`,
    ];
    // The pipe closes when the last process of the machine has ended.
    machine = spawn("unshare", [...NAMESPACES, "sh", "-ec", MACHINE, data, ...creeld], {
      stdio: ["ignore", "pipe", openSync(log, "w")],
    });
    machine.stdout?.resume();
    closed = once(machine, "close");
    const deadline = Date.now() + START_TIMEOUT_MS;
    const isUpgraded = async (): Promise<boolean> =>
      /Ready/.test(await creel("node ls")) && (await creel("info")).includes(`Cluster Version: ${VERSION}`);
    // it fails until the manager leads
    while (!(await isUpgraded().catch(() => false))) {
      assert.ok(machine.exitCode === null && Date.now() < deadline, readFileSync(log, "utf8"));
      await delay(500);
    }
  }

  it("has a fixture, up to the previous one", () => {
    const versions = globSync("*.tar.gz", { cwd: FIXTURES }).map((name) => basename(name, ".tar.gz"));
    assert.deepEqual(versions.sort(), Object.keys(CONTENTS).sort());
    assert.ok(versions.includes(OLDEST_PEER), "see released-data/README.md");
  });

  for (const [version, findings] of Object.entries(CONTENTS))
    it(`opens: ${version}`, async () => {
      await startOn(version);
      const missing: string[] = [];
      for (const [command, text] of findings) {
        const output = await creel(command);
        if (!output.includes(text)) missing.push(`creel ${command} lacks "${text}":\n${output}`);
      }
      assert.deepEqual(missing, []);
    });
});
