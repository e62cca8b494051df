import assert from "node:assert/strict";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { TestBuilds } from "../../src/images/builds.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";
import { dockerPlugins } from "../../src/servers/docker-plugins.ts";
import { TestRegistry } from "../../src/servers/registry.ts";
import { until } from "../../src/wait.ts";

const RANDOM = "cat /proc/sys/kernel/random/uuid";

describe("builds with images of a registry", () => {
  const fixture = useSharedEngine();
  let builds: TestBuilds;

  before(async () => {
    const { lab } = fixture;
    symlinkSync(join(dockerPlugins(), "cli-plugins"), join(lab.dir, "cli-plugins"));
    builds = await TestBuilds.create(lab, { DOCKER_CONFIG: lab.dir, BUILDKIT_PROGRESS: "plain" });
    await TestRegistry.start(lab);
  });

  /** Builds and pushes an image, then removes the local copy. Returns its id. */
  async function publish(name: string, lines: string[], args: string[] = []): Promise<string> {
    const { image } = await builds.ok(lines, ["-t", name, ...args]);
    await builds.cli.ok("push", name);
    await builds.cli.ok("rmi", name);
    return image;
  }
  const versionIn = async (base: string, ...args: string[]) =>
    builds.prints((await builds.ok([`FROM ${base}`, "RUN cp /version /seen"], args)).image, "cat /seen");
  const listed = (name: string) => builds.cli.ok("images", "-q", "--no-trunc", name);
  const pruneAll = () =>
    until("the build cache is empty", async () => {
      await builds.cli.ok("builder", "prune", "-af");
      return (await builds.cli.ok("buildx", "du")).match(/Total:\s+0B/);
    });

  it("FROM follows the registry, and adds nothing to the node's images", async () => {
    const base = "127.0.0.1:5000/moving";
    for (const version of ["1", "2"]) {
      await publish(base, [`RUN echo ${version} >/version`]);
      await pruneAll();
      assert.equal(await versionIn(base), version);
      assert.equal(await listed(base), "");
    }
    await publish(base, ["RUN echo 3 >/version"]);
    assert.equal(await versionIn(base), "3");
    const again = await builds.run([`FROM ${base}`, "RUN cp /version /seen"]);
    assert.match(again.stderr, /RUN cp .*\n#\d+ CACHED/);
  });

  it("the node's own image has priority, and stays with --pull and with another platform", async () => {
    const base = "127.0.0.1:5000/own";
    await publish(base, ["RUN echo remote >/version"]);
    const { image } = await builds.ok(["RUN echo own >/version"], ["-t", base]);
    assert.equal(await versionIn(base), "own");
    assert.equal(await versionIn(base, "--pull"), "remote");
    await builds.ok([`FROM ${base}`], ["--platform", "linux/s390x"]);
    assert.equal(await listed(base), image);
  });

  it("without the registry, the image of an earlier build is used, but not with --pull", async () => {
    const base = "127.0.0.1:5002/gone";
    const registry = await TestRegistry.start(fixture.lab, { port: 5002 });
    await publish(base, ["RUN echo 1 >/version"]);
    await builds.ok([`FROM ${base}`]);
    await registry.stop();
    const { code, stderr } = await builds.run([`FROM ${base}`]);
    assert.equal(code, 0, stderr);
    assert.match(stderr, /WARNING: using the image of an earlier build/);
    assert.notEqual((await builds.run([`FROM ${base}`], ["--pull"])).code, 0);
  });

  it("--cache-from takes the steps of an inline cache, up to the first change", async () => {
    const name = "127.0.0.1:5000/cached";
    const lines = [`RUN ${RANDOM} >/a`, "COPY --link b.md /", "COPY a.txt /", `RUN ${RANDOM} >/b`];
    const args = ["--cache-from", name, "--cache-to", "type=inline"];
    // the registry does not have it yet
    const first = await publish(name, lines, args);
    await pruneAll();
    assert.equal((await builds.ok(lines, args)).image, first);
    await pruneAll();
    builds.write("a.txt", "changed");
    const { image } = await builds.ok(lines, ["--cache-from", `type=registry,ref=${name}`]);
    const same = async (path: string) =>
      (await builds.prints(first, `cat ${path}`)) === (await builds.prints(image, `cat ${path}`));
    assert.deepEqual([await same("/a"), await same("/a.txt"), await same("/b")], [true, false, false]);
    assert.equal(await listed(name), "");
  });

  it("a step runs again after one that has changed, even if that wrote nothing", async () => {
    const build = async (word: string) =>
      builds.prints((await builds.ok([`RUN echo ${word}`, `RUN ${RANDOM} >/a`])).image, "cat /a");
    assert.notEqual(await build("monday"), await build("tuesday"));
  });

  it("prune removes only as much as its limits ask for", async () => {
    await builds.cli.ok("rmi", (await builds.ok([`RUN ${RANDOM} >/pruned`])).image);
    const removed = async (query: string) => {
      const rest = fixture.lab.rest("node1");
      return (await rest.post<{ CachesDeleted: string[] }>(`/build/prune?all=1&${query}`, {})).CachesDeleted;
    };
    assert.deepEqual(await removed("min-free-space=1"), []);
    assert.deepEqual(await removed(`max-used-space=${1e12}`), []);
    assert.deepEqual(await removed(`min-free-space=${9e14}&reserved-space=${1e12}`), []);
    assert.notDeepEqual(await removed(`min-free-space=${9e14}`), []);
  });
});
