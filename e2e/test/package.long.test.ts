import assert from "node:assert/strict";
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { ownBuild } from "../../tools/src/package/native-build.ts";
import { packNpm } from "../../tools/src/package/npm.ts";
import { version } from "../../tools/src/package/tree.ts";
import { root } from "../../tools/src/root.ts";
import { cliOf, program, type Result } from "../src/clients/cli.ts";
import { ReleaseServer } from "../src/servers/release-server.ts";

// e2e/test/vm.long.test.ts installs the Debian package, and machines.long.test.ts installs machines from a release.
type Advisory = { id: string; analysis: { state: string }; affects: unknown };

describe("a release and its npm package", function () {
  this.timeout(900_000);
  let dir: string;
  let archive: string;
  let env: NodeJS.ProcessEnv;
  let server: ReleaseServer;
  const released = (name = ""): string => join(dir, "release", name);
  const release = (...args: string[]): Result =>
    program(
      process.execPath,
      ["tools/release.ts", "--key", join(dir, "key"), "--compression", "1", ...args],
      {
        env: { ...process.env, CREEL_RELEASE_URL: server.url },
        timeout: 800_000,
      },
    );
  /** The manual's command: `curl … | sh`. */
  const installClient = (prefix: string, more: NodeJS.ProcessEnv = {}): Promise<Result> =>
    cliOf("sh", more).run(["-c", `curl -fsSL ${server.url}/install.sh | sh -s -- --prefix "$0"`, prefix]);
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

  before("makes and installs them", async () => {
    dir = mkdtempSync(join(tmpdir(), "ce-package-"));
    // None of this checkout's programs is on the PATH.
    env = { HOME: dir, DOCKER_CONFIG: join(dir, "docker"), PATH: "/usr/sbin:/usr/bin:/sbin:/bin" };
    server = await ReleaseServer.start(released());
    for (const name of ["key", "other-key"])
      program("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(dir, name)]);
    const made = release("--out", released(), "--native", "build/native");
    assert.equal(made.code, 0, made.stderr);
    archive = released(`creel_${version}_${ownBuild().architecture}.tgz`);
    const { code, stderr } = program("npm", install(join(dir, "prefix"), archive), { cwd: dir });
    assert.equal(code, 0, stderr);
  });
  beforeEach(() => server.reset());
  after(() => {
    server.close();
    rmSync(dir, { recursive: true, force: true });
  });

  it("has a checksum of each file, under a signature that standard tools check", () => {
    const script = `echo "creel $(cat ../key.pub)" > ../signers
      ssh-keygen -q -Y verify -f ../signers -I creel -n creel-release -s SHA256SUMS.sig < SHA256SUMS
      sha256sum --check SHA256SUMS`;
    const { code, stdout, stderr } = program("sh", ["-ec", script], { cwd: released() });
    assert.equal(code, 0, stderr);
    const files = readdirSync(released()).filter((name) => !name.startsWith("SHA256SUMS"));
    assert.deepEqual(stdout.match(/^.*(?=: OK$)/gm), files.sort());
    assert.ok(files.includes(`creel_${version}_${ownBuild().architecture}.deb`), `${files}`);
  });

  it("lists what is bundled, and has its licences, also inside the packages", () => {
    const bill = JSON.parse(readFileSync(released(`creel-${version}.cdx.json`), "utf8"));
    const { components, vulnerabilities } = bill;
    assert.deepEqual(
      vulnerabilities.map((each: Advisory) => [each.id, each.analysis.state, each.affects]),
      [["RUSTSEC-2024-0437", "not_affected", [{ ref: "pkg:cargo/protobuf@2.28.0" }]]],
    );
    const named = (wanted: string) => (each: { name: string }) => each.name === wanted;
    assert.equal(
      components.find(named("restic")).version,
      program(installed("lib/node_modules/creel/build/native/restic"), ["version"]).stdout.split(" ")[1],
    );
    assert.equal(
      components.find(named("node")).components.find(named("openssl")).version,
      program(installed("lib/node_modules/creel/build/native/node"), [
        "-p",
        "process.versions.openssl",
      ]).stdout.trim(),
    );
    const listed = new Set<string>(components.map(({ name }: { name: string }) => name));
    // What the bundler and the compiler actually included, according to the paths that they record.
    const maps = ["creel", "creeld"].flatMap((name) =>
      readdirSync(join(root, "build", name))
        .filter((file) => file.endsWith(".map"))
        .flatMap(
          (file): string[] => JSON.parse(readFileSync(join(root, "build", name, file), "utf8")).sources,
        ),
    );
    const packages = maps
      .filter((path) => !path.includes("/.build-data/"))
      .flatMap((path) => /.*node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []);
    const programs = ["native/creel-engine", "native/creel-proxy", "creeld/raft.node"];
    const paths = program("sh", [
      ...["-c", `grep -aohE 'registry/src/[^/]+/[^/]+' "$@" | sort -u`, "sh"],
      ...programs.map((name) => installed(`lib/node_modules/creel/build/${name}`)),
    ]).stdout;
    const crates: string[] = paths.match(/(?<=\/)[\w-]+?(?=-\d+\.\d+\.\d+[^/\n]*$)/gm) ?? [];
    assert.ok(packages.includes("commander") && crates.includes("raft"), paths);
    const bundled = [...new Set([...packages, ...crates, "node", "preact"])];
    const notices = readFileSync(installed("lib/node_modules/creel/THIRD-PARTY-NOTICES.txt"), "utf8");
    assert.deepEqual(
      bundled.filter((name) => !listed.has(name) || !notices.includes(`\n${name} `)),
      [],
    );
    assert.ok(!listed.has("mocha"));
    assert.match(notices, /Copyright Node\.js contributors/);
  });

  it("installs the client by its script, also a second time", async () => {
    const prefix = join(dir, "with space");
    for (const end of ["", "/"]) {
      const { code, stderr } = await installClient(prefix + end);
      assert.equal(code, 0, stderr);
    }
    assert.equal(program(join(prefix, "bin/creel"), ["--version"]).stdout, `Creel version ${version}\n`);
    assert.match(
      readFileSync(join(prefix, "lib/creel-client/THIRD-PARTY-NOTICES.txt"), "utf8"),
      /^commander /m,
    );
    // It knows the release's address and key, as does the package for nodes.
    for (const client of [join(prefix, "bin/creel"), installed("bin/creel")]) {
      server.replaced.set("SHA256SUMS", "changed");
      const { stderr } = await cliOf(client, { DOCKER_CONFIG: join(dir, "docker") }).fails(
        "cluster",
        "upgrade",
        `root@${new URL(server.url).host}`,
      );
      const key = readFileSync(released("release-key.pub"), "utf8");
      assert.ok(
        stderr.includes(`the signature of ${server.url}/SHA256SUMS is invalid`) && stderr.endsWith(key),
        stderr,
      );
    }
  });

  it("installs no client that is not the publisher's, and replaces no other", async () => {
    const prefix = join(dir, "refused");
    const refusal = async (cause: RegExp, more?: NodeJS.ProcessEnv): Promise<void> => {
      const { code, stderr } = await installClient(prefix, more);
      assert.deepEqual([code, existsSync(prefix)], [1, false], stderr);
      assert.match(stderr, cause);
      server.reset();
    };
    const otherKey = readFileSync(join(dir, "other-key.pub"), "utf8");
    await refusal(/the signature of .* is wrong/, { CREEL_RELEASE_KEY: otherKey });
    server.replaced.set("SHA256SUMS", `${readFileSync(released("SHA256SUMS"))}\n`);
    await refusal(/the signature of .* is wrong/);
    server.replaced.set("SHA256SUMS", "<html>Welcome</html>");
    await refusal(/is no list of checksums/);
    await refusal(/takes the key's text/, { CREEL_RELEASE_KEY: join(dir, "other-key.pub") });
    server.replaced.set("SHA256SUMS.sig", null);
    await refusal(/cannot download .*SHA256SUMS\.sig/);
    server.replaced.set(`creel-client-${version}.tgz`, "another file");
    await refusal(/the checksum of .*creel-client-.* is wrong/);
    server.cut.add(`creel-client-${version}.tgz`);
    await refusal(/cannot download .*creel-client-/);
    assert.match(
      (await installClient(join(dir, "prefix"))).stderr,
      /bin\/creel exists, and is not from this script/,
    );
  });

  it("has a script that does nothing if it arrives in part", async () => {
    const script = readFileSync(released("install.sh"), "utf8").trimEnd();
    // A script that has lost its options would otherwise install into /usr/local.
    server.replaced.set("SHA256SUMS", null);
    for (let end = script.lastIndexOf("\n"); end < script.length; end++) {
      const { stdout, stderr } = await cliOf("sh", {}).run(["-s", "--", "--help"], {
        input: script.slice(0, end),
      });
      assert.doesNotMatch(stdout + stderr, /install\.sh/, script.slice(end - 30, end));
    }
  });

  it("is not made over another release, or of programs of two architectures", () => {
    assert.match(release("--out", released(), "--native", "build/native").stderr, /is not empty/);
    const mixed = join(dir, "mixed");
    mkdirSync(mixed);
    cpSync(join(root, "build/native/whoami"), join(mixed, "creel-engine"));
    // An ELF file has its machine at byte 18.
    const foreign = readFileSync(join(mixed, "creel-engine"));
    foreign[18] = foreign[18] === 62 ? 183 : 62;
    writeFileSync(join(mixed, "creel-shim"), foreign);
    assert.match(
      release("--out", join(dir, "none"), "--native", mixed).stderr,
      /creel-shim is not for a\w+64/,
    );
  });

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
