import assert from "node:assert/strict";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { packNpm } from "../../tools/src/package/npm.ts";
import { version, writeTree } from "../../tools/src/package/tree.ts";
import { program } from "../src/cli.ts";

// e2e/test/vm.test.ts installs the Debian package.
describe("the npm package", function () {
  this.timeout(600_000);
  let dir: string;
  let archive: string;
  let env: NodeJS.ProcessEnv;
  const installed = (path: string) => join(dir, "prefix", path);
  const creel = (...args: string[]) => {
    const { code, stdout, stderr } = program(installed("bin/creel"), args, { env, cwd: dir });
    assert.equal(code, 0, `creel ${args.join(" ")}: ${stdout}${stderr}`);
    return stdout.trimEnd();
  };

  const install = (prefix: string, file: string) => [
    "install",
    "--global",
    "--offline",
    "--prefix",
    prefix,
    "--cache",
    join(dir, "cache"),
    file,
  ];

  before("makes and installs it", () => {
    dir = mkdtempSync(join(tmpdir(), "ce-package-"));
    // None of this checkout's programs is on the PATH.
    env = { HOME: dir, DOCKER_CONFIG: join(dir, "docker"), PATH: "/usr/sbin:/usr/bin:/sbin:/bin" };
    writeTree(join(dir, "tree"));
    archive = packNpm(join(dir, "tree"), dir, 1);
    rmSync(join(dir, "tree"), { recursive: true });
    const { code, stderr } = program("npm", install(join(dir, "prefix"), archive), { cwd: dir });
    assert.equal(code, 0, stderr);
  });
  after(() => rmSync(dir, { recursive: true, force: true }));

  it("has the commands and their man pages", () => {
    assert.equal(creel("--version"), `Creel version ${version}`);
    assert.match(creel("completion", "bash"), /complete .* creel/);
    for (const page of ["man1/creel-service-create.1", "man8/creeld.8"])
      assert.ok(existsSync(installed(`share/man/${page}`)), page);
  });

  it("is refused on another architecture", () => {
    const [tree, prefix] = [join(dir, "foreign/tree"), join(dir, "foreign/prefix")];
    const manifest = readFileSync(installed("lib/node_modules/creel/package.json"), "utf8");
    mkdirSync(tree, { recursive: true });
    writeFileSync(join(tree, "package.json"), manifest.replace(`"${process.arch}"`, '"s390x"'));
    const { code, stderr } = program("npm", install(prefix, packNpm(tree, join(dir, "foreign"), 1)), {
      cwd: dir,
    });
    assert.notEqual(code, 0);
    assert.match(stderr, /Unsupported platform for creel.*"cpu":"s390x"/);
    assert.ok(!existsSync(join(prefix, "lib/node_modules/creel")));
  });

  it("is refused on a full disk, and leaves no file", () => {
    const prefix = join(dir, "small");
    mkdirSync(prefix);
    const script = `mount -t tmpfs -o size=30m tmpfs ${prefix}; npm "$@" >&2; code=$?; find ${prefix} ! -type d; exit $code`;
    const command = ["--mount", "sh", "-c", script, "sh", ...install(prefix, archive)];
    const { code, stdout, stderr } = program("unshare", command, { cwd: dir });
    assert.notEqual(code, 0, stderr.slice(-1000));
    assert.match(stderr, /space/);
    assert.equal(stdout, "");
  });

  it("makes a cluster of simulated hosts without a checkout", () => {
    try {
      creel("cluster", "up", "packaged", "--nodes", "2", "--dir", join(dir, "lab"));
      assert.equal(creel("-c", "packaged", "node", "ls", "--format", "{{.Status}}"), "Ready\nReady");
    } finally {
      creel("cluster", "down", "packaged");
    }
  });
});
