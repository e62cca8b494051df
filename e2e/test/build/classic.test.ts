import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Cli, cliFor, creel, docker } from "../../src/clients/cli.ts";
import { useClient } from "../../src/clients/clients.ts";
import { loadTestImages } from "../../src/images/images.ts";
import { useSharedCluster } from "../../src/lab/shared-lab.ts";
import { until } from "../../src/wait.ts";

const DOCKERFILE = `FROM busybox
ARG GREETING=hello
RUN echo "$GREETING" > /greeting
COPY message /message
CMD ["cat", "/greeting", "/message"]
`;
const ID = /^sha256:[0-9a-f]{64}$/;

describe("POST /build", () => {
  const fixture = useSharedCluster();
  const dir = mkdtempSync(join(tmpdir(), "ce-b-"));
  /** docker without buildx. */
  let classic: Cli;
  before(async () => {
    await loadTestImages(fixture.lab);
    classic = cliFor("docker", fixture.lab.socket("node1"), { DOCKER_BUILDKIT: "0" });
    writeFileSync(join(dir, "Dockerfile"), DOCKERFILE);
    writeFileSync(join(dir, "message"), "from the context\n");
  });
  after(() => rmSync(dir, { recursive: true }));

  it("builds for docker without buildx, and finds the steps in the cache afterwards", async () => {
    const first = await classic.ok("build", "-t", "app:1", dir);
    const steps = [1, 2, 3, 4, 5].map((n) => `Step ${n}/5 : ${DOCKERFILE.split("\n")[n - 1]}`);
    assert.deepEqual(first.match(/^Step .*$/gm), steps);
    assert.match(first, /Successfully built [0-9a-f]{12}\nSuccessfully tagged app:1$/);
    assert.equal(await classic.ok("run", "--rm", "app:1"), "hello\nfrom the context");
    const idFile = `${dir}.id`;
    const second = await classic.ok("build", "--iidfile", idFile, dir);
    assert.equal(second.match(/^ ---> Using cache$/gm)?.length, 4);
    assert.equal(readFileSync(idFile, "utf8"), await classic.ok("inspect", "-f", "{{.Id}}", "app:1"));
    rmSync(idFile);
    assert.match(await classic.ok("build", "-q", dir), ID);
  });

  it("follows the classic builder where its clients rely on it", async () => {
    const build = async (lines: string[], ...flags: string[]): Promise<string> => {
      const { stdout, stderr } = await classic.run(["build", ...flags, "-"], { input: lines.join("\n") });
      return stdout + stderr;
    };
    const rows: [dockerfile: string[], output: RegExp][] = [
      [
        ["FROM busybox", "RUN []"],
        /\[Warning\] One or more build-args \[V\] were not consumed\n.*Successfully/s,
      ],
      [["FROM busybox", "ENV V=image", "ARG V", "RUN echo is-$V"], /^is-image$/m],
      [["FROM busybox", "VOLUME /data", "RUN mkdir /data"], /^Successfully built/m],
      [["FROM busybox AS a", "ONBUILD RUN true", "FROM a"], /^# Executing 1 build trigger$/m],
      [["FROM busybox", "COPY none /"], /not found in build context or excluded by .dockerignore: stat none/],
    ];
    for (const [lines, output] of rows) assert.match(await build(lines, "--build-arg", "V=given"), output);

    const began = Date.now();
    const configured = async (...flags: string[]): Promise<string> => {
      const output = await build(["FROM busybox", "ARG V=usual"], "-q", "--build-arg", "V=given", ...flags);
      return /^sha256:\w+$/m.exec(output)?.[0] ?? assert.fail(output);
    };
    const id = await configured();
    assert.ok(Date.parse(await classic.ok("inspect", "-f", "{{.Created}}", id)) >= began);
    assert.match(await classic.ok("history", id), /ARG V=usual/);
    assert.equal(await configured(), id);
    assert.notEqual(await configured("--no-cache"), id);
  });

  it("follows BuildKit for creel", async () => {
    const input = "FROM busybox\nENV V=image\nARG V\nRUN echo is-$V";
    const { stdout } = await creel(fixture.lab).run(["build", "--build-arg", "V=given", "-"], { input });
    assert.match(stdout, /is-given$/m);
  });

  it("keeps the URL of ADD out of the history", async () => {
    const server = await classic.ok(
      ...["run", "-d", "--stop-signal", "KILL", "-p", "127.0.0.1:8099:80"],
      ...["busybox", "busybox", "httpd", "-f", "-h", "/etc"],
    );
    const build = (token: string): Promise<string> =>
      until("the build", async () => {
        const input = `FROM scratch\nADD http://127.0.0.1:8099/passwd?token=${token} /`;
        return (await classic.run(["build", "-q", "-"], { input })).stdout.trim() || undefined;
      });
    const id = await build("first");
    assert.equal(
      await classic.ok("history", "--no-trunc", "--format", "{{.CreatedBy}}", id),
      "ADD passwd / # buildkit",
    );
    assert.equal(await build("second"), id);
    await classic.ok("rm", "-f", server);
  });

  it("ends with the status of the failed command", async () => {
    const failing = "FROM busybox\nRUN echo before; exit 7\nRUN echo after\n";
    const { code, stdout, stderr } = await classic.run(["build", "-"], { input: failing });
    assert.equal(code, 7);
    assert.match(stdout, /\nbefore\n[\s\S]*\n {3}2 \| >>> RUN echo before; exit 7\n/);
    assert.match(stderr, /The command '\/bin\/sh -c echo before; exit 7' returned a non-zero code: 7/);
    assert.doesNotMatch(stdout, /^Step 3/m);
  });

  it("gives RUN commands the limits, hosts and networks of the request", async () => {
    await classic.ok("network", "create", "backend");
    await classic.ok("run", "-d", "--name", "db", "--network", "backend", "busybox", "sleep", "1000");
    const dockerfile = [
      "FROM busybox",
      "RUN nslookup db && grep -q '10.1.2.3.*other' /etc/hosts",
      'RUN test "$(ulimit -n)" = 123',
      "RUN grep -q ' /dev/shm .*size=2048k' /proc/mounts",
    ].join("\n");
    const options = ["--network", "backend", "--add-host", "other:10.1.2.3", "--shm-size", "2m"];
    const { code, stdout, stderr } = await classic.run(
      ["build", "--ulimit", "nofile=123:123", ...options, "-"],
      { input: dockerfile },
    );
    assert.equal(code, 0, stdout + stderr);
    await classic.ok("rm", "-f", "db");
    await classic.ok("network", "rm", "backend");
  });

  it("builds for docker-py, which reads the output [long]", () => {
    interface Result {
      tags: string[];
      same: boolean;
      log: string[];
      cached: string[];
      output: string;
      failure: { message: string; log: { stream?: string }[] } | null;
      refusal: { status: number; message: string } | null;
      pruned: number;
    }
    const result = useClient<Result>(fixture.lab, "node1", "build-docker-py.py", [dir]);
    assert.ok(result.tags.includes("py:1"), result.tags.join());
    assert.equal(result.same, true);
    assert.equal(result.log.filter((line) => line.startsWith("Step ")).length, 5);
    assert.equal(result.cached.filter((line) => line === " ---> Using cache\n").length, 4);
    assert.equal(result.output, "py\nfrom the context\n");
    assert.match(result.failure!.message, /exit 3' returned a non-zero code: 3$/);
    assert.ok(result.failure!.log.some(({ stream }) => stream === "\x1b[91mcareful\n\x1b[0m"));
    assert.deepEqual([result.refusal!.status, /line 2: .*RUNN/.test(result.refusal!.message)], [400, true]);
    assert.ok(result.pruned > 0, "the cache had nothing to prune");
  });

  it("builds for dockerode, also with BuildKit's progress [long]", () => {
    type Built = { id: string; messages: { stream?: string; id?: string }[] };
    const { classic: first, buildkit } = useClient<{ classic: Built; buildkit: Built }>(
      fixture.lab,
      "node1",
      "build-dockerode.cjs",
      [dir],
    );
    assert.ok(first.messages.some(({ stream }) => stream?.startsWith("Successfully built ")));
    assert.match(first.id, ID);
    assert.equal(buildkit.id, first.id);
  });

  it("builds for Testcontainers [long]", () => {
    const outputs = useClient<string[]>(fixture.lab, "node1", "build-testcontainers.cjs", [dir]);
    assert.ok(outputs.length > 0);
    for (const output of outputs) assert.equal(output, "test\n");
  });

  it("builds for creel, with its cache", async () => {
    const cli = creel(fixture.lab);
    const output = await cli.ok("build", "-t", "app:creel", "--build-arg", "GREETING=creel", dir);
    assert.match(output, /Successfully tagged app:creel$/);
    assert.equal(await cli.ok("run", "--rm", "app:creel"), "creel\nfrom the context");
    const broken = await cli.run(["build", "-f", "-", dir], { input: "FROM busybox\nCOPYY a b\n" });
    assert.match(
      broken.stderr,
      /^Dockerfile:2\n[\s\S]* {3}2 \| >>> COPYY a b\n[\s\S]*unknown instruction: COPYY/,
    );
    assert.match(await cli.ok("builder", "du"), /RUN echo/);
    assert.match(await cli.ok("system", "df"), /^Build Cache +[1-9]/m);
    assert.match(await cli.ok("builder", "prune", "-af"), /Total reclaimed space: /);
    assert.doesNotMatch(await cli.ok("builder", "du"), /RUN echo/);
    assert.equal(await cli.ok("run", "--rm", "app:creel"), "creel\nfrom the context");
  });

  it("has deleted the files of a failed build when it answers", async () => {
    const folders = () => readdirSync(join(fixture.lab.dir, "node1/data/tmp"));
    await until("earlier builds' files are deleted", async () => folders().length === 0);
    const context = mkdtempSync(join(dir, "many-"));
    for (let i = 0; i < 1000; i++) writeFileSync(join(context, `${i}`), "");
    writeFileSync(join(context, "Dockerfile"), "FROM busybox\nRUN false\n");
    const { stderr } = await classic.run(["build", context]);
    const left = folders();
    rmSync(context, { recursive: true });
    assert.match(stderr, /non-zero code: 1/);
    assert.deepEqual(left, []);
  });

  it("ends the build when the client does", async () => {
    const cli = docker(fixture.lab);
    const containers = await cli.ok("ps", "-aq");
    const input = "FROM busybox\nRUN echo started; sleep 987\n";
    assert.equal((await classic.run(["build", "-"], { input, killAt: /^started$/m })).code, 128);
    const sleeping = () => fixture.lab.exec("node1", ["pgrep", "-f", "[s]leep 987"]).stdout;
    await until("the command ends", async () => sleeping() === "");
    assert.equal(await cli.ok("ps", "-aq"), containers);
  });
});
