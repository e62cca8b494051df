import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import {
  existsSync,
  mkdtempSync,
  readdirSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { pidOf } from "../../src/faults/faults.ts";
import { TestBuilds } from "../../src/images/builds.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { dockerPlugins } from "../../src/servers/docker-plugins.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";
import { testRows } from "./rows/row.ts";
import { SESSION } from "./rows/session.ts";

describe("builds with a session of the client", () => {
  const fixture = useLab({ nodes: 1, managers: 1, join: false, flags: ["--allow-insecure-builds"] });
  let builds: TestBuilds;
  let config: string;

  before(async () => {
    // a directory of its own, since `docker login` writes to it
    config = mkdtempSync(join(fixture.lab.dir, "docker-"));
    symlinkSync(join(dockerPlugins(), "cli-plugins"), join(config, "cli-plugins"));
    const client = { DOCKER_CONFIG: config, BUILDKIT_PROGRESS: "plain" };
    builds = await TestBuilds.create(fixture.lab, client);
    builds.serve(fixture.lab);
    const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
    builds.write("key.pem", privateKey.export({ type: "pkcs1", format: "pem" }).toString());
  });
  afterEach(() => {
    for (const name of [".dockerignore", "large"]) rmSync(join(builds.context, name), { force: true });
  });

  testRows(SESSION, () => builds);

  it("--allow security.insecure gives all privileges to the steps that ask for them", async () => {
    const mount = "busybox mount -t tmpfs none /tmp";
    const lines = [`RUN --security=insecure ${mount}`, `RUN ! ${mount}`];
    await builds.ok(lines, ["--allow", "security.insecure"]);
    await assert.rejects(builds.ok(lines), /security.insecure is not allowed/);
  });

  it("only files that .dockerignore leaves reach a step", async () => {
    builds.write(".dockerignore", "*\n!dir\ndir/sub\n");
    const { image } = await builds.ok(["COPY . /x"]);
    assert.equal(await builds.prints(image, "cd /x; find . -type f"), "./dir/c.txt");
  });

  it("--no-cache-filter runs the steps of one stage again", async () => {
    const random = "cat /proc/sys/kernel/random/uuid";
    const lines = [
      "FROM busybox AS a",
      `RUN ${random} >/a`,
      "FROM busybox AS b",
      `RUN ${random} >/b`,
      "COPY --from=a /a /",
    ];
    const first = await builds.prints((await builds.ok(lines)).image, "cat /a /b");
    const second = await builds.prints(
      (await builds.ok(lines, ["--no-cache-filter", "b"])).image,
      "cat /a /b",
    );
    const same = first.split("\n").map((line, index) => line === second.split("\n")[index]);
    assert.deepEqual(same, [true, false]);
  });

  it("a client that leaves while it sends its files leaves nothing in use", async () => {
    const { lab } = fixture;
    const data = (...path: string[]) => join(lab.dir, "node1/data/build", ...path);
    const received = () =>
      readdirSync(data("contexts")).filter((id) => existsSync(data("contexts", id, "data/large")));
    builds.write("large", "");
    truncateSync(join(builds.context, "large"), 2 ** 40);
    const args = ["-H", `unix://${lab.socket("node1")}`, "build", "-f-", builds.context];
    const env = { ...process.env, DOCKER_CONFIG: config };
    const client = spawn("docker", args, { env, stdio: ["pipe", "ignore", "ignore"] });
    client.stdin.end("FROM busybox\nCOPY . /x\n");
    try {
      await until("the file begins to arrive", async () => received().length > 0);
    } finally {
      client.kill("SIGKILL");
    }
    await once(client, "close");
    await until("the build has ended", async () => readdirSync(data("..", "tmp")).length === 0);
    rmSync(join(builds.context, "large"));
    await until("what has arrived can be deleted", async () => {
      await builds.cli.ok("builder", "prune", "-af");
      return received().length === 0;
    });
  });

  it("the engine reads the client's files itself, not through creeld", async () => {
    const { lab } = fixture;
    const counters = `/proc/${pidOf(lab, "node1", "creeld")}/io`;
    const read = () => Number(/^rchar: (\d+)/.exec(lab.exec("node1", ["cat", counters]).stdout)![1]);
    const size = 16 << 20;
    builds.write("large", "x".repeat(size));
    const before = read();
    const { image } = await builds.ok(["COPY large /"]);
    assert.ok(read() - before < size / 2, `creeld read ${read() - before} bytes`);
    assert.equal(await builds.prints(image, "stat -c %s /large"), String(size));
    await builds.cli.ok("builder", "prune", "-af");
  });

  it("a git repository is a context", async () => {
    await builds.cli.ok("build", "-t", "from-git", "git://127.0.0.1/project#main");
    assert.equal(await builds.prints("from-git", "cat /docs/page"), "text");
  });

  it("a Dockerfile by URL needs no context", async () => {
    builds.write("remote", "FROM busybox\nRUN echo 1 >/x\n");
    await builds.cli.ok("build", "-t", "from-url", "http://127.0.0.1:8099/remote");
    assert.equal(await builds.prints("from-url", "cat /x"), "1");
  });

  it("base images are pulled with the client's credentials", async () => {
    const registry = await TestRegistry.start(fixture.lab, { port: 5001, users: { me: "secret" } });
    const archive = join(fixture.lab.dir, "busybox.tar");
    writeFileSync(archive, await busyboxImage());
    registry.put(`docker-archive:${archive}`, "app:1");
    const image = "127.0.0.1:5001/app:1";
    const refused = await builds.run([`FROM ${image}`]);
    assert.match(refused.stderr, /auth/i);
    await builds.cli.ok("login", "-u", "me", "-p", "secret", "127.0.0.1:5001");
    const { image: built } = await builds.ok([`FROM ${image}`, "RUN echo 1 >/x"]);
    assert.equal(await builds.prints(built, "cat /x"), "1");
  });
});
