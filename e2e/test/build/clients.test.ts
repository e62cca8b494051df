import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { type Cli, cliFor } from "../../src/clients/cli.ts";
import { newestDocker } from "../../src/clients/clients.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";
import { dockerPlugins } from "../../src/servers/docker-plugins.ts";

const FILES = {
  Dockerfile: `
    # syntax=docker/dockerfile:1
    FROM busybox AS build
    ARG WORD=default
    WORKDIR /src
    COPY . .
    RUN --mount=type=secret,id=token cat /run/secrets/token >token; echo "$WORD" >word; ls >list
    FROM busybox
    COPY --from=build /src/token /src/word /src/list /made/
    CMD ["cat", "/made/token", "/made/word", "/made/list"]`,
  ".dockerignore": "*.log\nbake\ncompose\n",
  "a.txt": "a\n",
  "b.log": "b\n",
  "failing/Dockerfile": `
    FROM busybox
    RUN echo before
    RUN exit 3`,
  "bake/docker-bake.json": JSON.stringify({
    group: { default: { targets: ["top", "base"] } },
    target: {
      base: {
        context: "bake",
        "dockerfile-inline":
          'FROM busybox\nENV FROM_BASE=yes\nRUN echo made by base >/base\nCMD ["cat", "/base"]',
      },
      top: {
        context: "bake",
        contexts: { base: "target:base" },
        "dockerfile-inline": "FROM base\nRUN echo $FROM_BASE >>/base",
        tags: ["top:1"],
      },
    },
  }),
  "compose/web/Dockerfile": `
    FROM busybox
    ARG GREETING
    RUN echo "$GREETING" >/greeting
    CMD ["cat", "/greeting"]`,
  "compose/compose.yaml": `
    services:
      web:
        build:
          context: web
          args:
            GREETING: hello`,
};

describe("build clients that use BuildKit's API", function () {
  testClients.call(this, () => ({ DOCKER_CONFIG: dockerPlugins() }));
});

if (process.env.CREEL_TEST_LONG !== undefined) {
  describe("the newest build clients", function () {
    testClients.call(this, newestDocker);
  });
}

/** `client` returns the client's environment; it gets a directory for its configuration. */
function testClients(this: Mocha.Suite, client: (config: string) => NodeJS.ProcessEnv): void {
  const fixture = useSharedEngine();
  let cli: Cli;
  let dir: string;

  before(async () => {
    const { lab } = fixture;
    const env = {
      ...client(join(lab.dir, "docker")),
      BUILDKIT_PROGRESS: "plain",
      TOKEN: "s3cret",
      BUILDX_BAKE_ENTITLEMENTS_FS: "0",
    };
    cli = cliFor("docker", lab.socket("node1"), env);
    await lab.rest("node1").post("/images/load", await busyboxImage());
  });
  beforeEach(() => {
    dir = mkdtempSync(join(fixture.lab.dir, "clients-"));
    for (const [path, text] of Object.entries(FILES)) {
      mkdirSync(dirname(join(dir, path)), { recursive: true });
      writeFileSync(join(dir, path), text.replace(/^\n/, "").replace(/^ {4}/gm, ""));
    }
  });

  const build = (...args: string[]) => cli.run(["build", ...args], { timeout: 120_000 });

  it("docker build: files, arguments, secrets, and the cache", async () => {
    const args = ["--secret", "id=token,env=TOKEN", "--build-arg", "WORD=given", "-t", "app:1", dir];
    const first = await build(...args);
    assert.equal(first.code, 0, first.stderr);
    assert.match(first.stderr, /\[internal\] load build definition from Dockerfile/);
    assert.match(first.stderr, /\[build 4\/4\] RUN --mount=type=secret/);
    assert.match(first.stderr, /naming to docker\.io\/library\/app:1 done/);
    const output = (await cli.ok("run", "--rm", "app:1")).split("\n");
    assert.deepEqual(output, ["s3cretgiven", "Dockerfile", "a.txt", "failing", "list", "token", "word"]);
    const second = await build(...args);
    assert.match(second.stderr, /\[build 4\/4\] RUN .*\n#\d+ CACHED/);
  });

  it("docker build: an error shows the Dockerfile's lines", async () => {
    const { code, stderr } = await build(join(dir, "failing"));
    assert.equal(code, 1);
    assert.match(stderr, /#\d+ [\d.]+ before\n/);
    assert.match(stderr, /\n {3}3 \| >>> RUN exit 3\n/);
    assert.match(
      stderr,
      /ERROR: (failed to build: )?failed to solve: process "\/bin\/sh -c exit 3" did not complete successfully: exit code: 3/,
    );
  });

  it("docker build: results as files", async () => {
    const out = join(dir, "out");
    const archive = join(dir, "out.tar");
    const args = ["--secret", "id=token,env=TOKEN", "--target", "build"];
    const { code, stderr } = await build(...args, "-o", out, dir);
    assert.equal(code, 0, stderr);
    assert.equal(readFileSync(join(out, "src/word"), "utf8"), "default\n");
    assert(readdirSync(out).includes("bin"));
    const tar = await build(...args, "-o", `type=tar,dest=${archive}`, dir);
    assert.equal(tar.code, 0, tar.stderr);
    assert.equal(execFileSync("tar", ["-xOf", archive, "src/word"], { encoding: "utf8" }), "default\n");
  });

  it("docker build: a context from standard input", async () => {
    const input = execFileSync("tar", ["-cC", join(dir, "compose/web"), "."]);
    const { code, stderr } = await cli.run(["build", "-t", "stdin:1", "-"], { input });
    assert.equal(code, 0, stderr);
    assert.equal(await cli.ok("run", "--rm", "stdin:1"), "");
  });

  it("docker build: a Dockerfile by URL", async () => {
    const serve = `busybox httpd -p 127.0.0.1:8099 -h ${join(dir, "compose/web")}`;
    assert.equal(fixture.lab.exec("node1", ["sh", "-c", serve]).code, 0);
    const url = "http://127.0.0.1:8099/Dockerfile";
    const { code, stderr } = await build("-t", "url:1", "--build-arg", "GREETING=hi", "-f", url, dir);
    assert.equal(code, 0, stderr);
    assert.equal(await cli.ok("run", "--rm", "url:1"), "hi");
  });

  it("docker buildx bake: a target on top of another", async () => {
    const file = join(dir, "bake/docker-bake.json");
    const { code, stderr } = await cli.run(["buildx", "bake", "-f", file, "--set", `*.context=${dir}/bake`]);
    assert.equal(code, 0, stderr);
    assert.equal(await cli.ok("run", "--rm", "top:1"), "made by base\nyes");
  });

  it("docker compose: build, and up with --build", async () => {
    const project = ["compose", "-f", join(dir, "compose/compose.yaml"), "-p", "shop"];
    const built = await cli.run([...project, "build"], { timeout: 120_000 });
    assert.equal(built.code, 0, built.stderr);
    assert.equal(await cli.ok("run", "--rm", "shop-web"), "hello");
    writeFileSync(join(dir, "compose/web/Dockerfile"), 'FROM busybox\nCMD ["echo", "changed"]\n');
    const up = await cli.run([...project, "up", "--build"], { timeout: 120_000 });
    assert.equal(up.code, 0, up.stderr);
    assert.match(up.stdout, /changed/);
    await cli.ok(...project, "down");
  });

  it("docker builder: the cache can be listed and pruned", async () => {
    const { code, stderr } = await build("--build-arg", "GREETING=pruned", join(dir, "compose/web"));
    assert.equal(code, 0, stderr);
    assert.match(await cli.ok("buildx", "du"), /\nTotal:/);
    assert.match(await cli.ok("buildx", "prune", "-af", "--keep-storage", "1tb"), /Total:\s+0B/);
    assert.match(await cli.ok("builder", "prune", "-af"), /Total:\s+[1-9]/);
    assert.match(await cli.ok("buildx", "du"), /Total:\s+0B/);
  });
}
