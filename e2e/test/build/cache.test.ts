import assert from "node:assert/strict";
import { utimesSync } from "node:fs";
import { join } from "node:path";
import { TestBuilds } from "../../src/images/builds.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";
import { until } from "../../src/wait.ts";

const cachedSteps = (output: string) => output.split("Using cache").length - 1;

describe("the build cache", () => {
  const fixture = useSharedEngine();
  let builds: TestBuilds;
  before(async () => {
    builds = await TestBuilds.create(fixture.lab);
  });

  const lines = ["COPY a.txt /", "RUN cat a.txt >/x", "COPY dir /dir", "ENV A=1"];

  it("gives the same image again, whatever the times of files are", async () => {
    const first = await builds.ok(lines);
    utimesSync(join(builds.context, "a.txt"), 1, 1);
    const second = await builds.ok(lines);
    assert.equal(second.image, first.image);
    assert.equal(cachedSteps(second.stdout), 4);
  });

  it("runs only the steps after a change", async () => {
    await builds.ok(lines);
    builds.write("dir/c.txt", "changed\n");
    const { image, stdout } = await builds.ok(lines);
    assert.equal(cachedSteps(stdout), 2);
    assert.equal(await builds.prints(image, "cat /dir/c.txt"), "changed");
  });

  it("is not used with --no-cache", async () => {
    await builds.ok(["RUN date +%s%N"]);
    assert.equal(cachedSteps((await builds.ok(["RUN date +%s%N"], ["--no-cache"])).stdout), 0);
  });

  it("SOURCE_DATE_EPOCH gives the same image without it", async () => {
    const args = ["--no-cache", "--build-arg", "SOURCE_DATE_EPOCH=1000000000"];
    const stamped = ["COPY a.txt /x/", "RUN touch /x/y", "CMD z"];
    const first = await builds.ok(stamped, args);
    const second = await builds.ok(stamped, args);
    assert.equal(second.image, first.image);
    assert.equal(await builds.prints(first.image, "stat -c %Y /x/y"), "1000000000");
  });

  it("builds at the same time share a step", async () => {
    const slow = ["RUN sleep 1; cat /proc/sys/kernel/random/uuid >/x"];
    const [one, two] = await Promise.all([builds.ok(slow), builds.ok(slow)]);
    assert.equal(one.image, two.image);
  });

  it("a build whose client is gone leaves no process, and keeps finished steps", async () => {
    const input = "FROM busybox\nRUN echo done >/x\nRUN echo started; sleep 4321\n";
    assert.equal((await builds.cli.run(["build", "-"], { input, killAt: /^started$/m })).code, 128);
    const isRunning = "cat /proc/[0-9]*/cmdline | tr '\\0' ' ' | grep -q '[s]leep 4321'";
    await until(
      "the end of the command",
      async () => fixture.lab.exec("node1", ["sh", "-c", isRunning]).code !== 0,
    );
    const { stdout } = await builds.ok(["RUN echo done >/x"]);
    assert.equal(cachedSteps(stdout), 1);
  });
});
