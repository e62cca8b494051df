import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, rmSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { buildImage } from "../../../tools/src/image.ts";
import type { Rest } from "../../../tools/src/rest.ts";
import { type Cli, docker } from "../../src/clients/cli.ts";
import { TestBuilds } from "../../src/images/builds.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { until } from "../../src/wait.ts";

describe("a new node with a small disk", () => {
  const disk = { kind: "ext4", megabytes: 700 } as const;
  const fixture = useLab({ nodes: 1, join: false, disk, flags: ["--build-cache-size", "5m"] });
  let builds: TestBuilds;
  let cli: Cli;
  let rest: Rest;
  before(async () => {
    builds = await TestBuilds.create(fixture.lab);
    cli = docker(fixture.lab);
    rest = fixture.lab.rest("node1");
  });

  it("creates containers while the files of a volume are deleted", async () => {
    const volumes = join(fixture.lab.dir, "node1/data/volumes");
    const deleting = () => readdirSync(volumes).some((name) => name.startsWith(".trash"));
    // retry: on a busy machine the creation may finish after the deletion, but a creation that blocks on it always
    // does
    for (let attempt = 0, overtook = false; !overtook; attempt++) {
      assert.ok(attempt < 4, "each creation ended after the deletion");
      await cli.ok("volume", "create", "large");
      for (let i = 0; i < 15_000; i++) mkdirSync(join(volumes, "large/_data", String(i)));
      let removed = false;
      const removal = rest.delete("/volumes/large").finally(() => (removed = true));
      while (!removed && !deleting()) await new Promise(setImmediate);
      const body = { Image: "busybox", Cmd: ["true"], HostConfig: { Binds: ["small:/small"] } };
      const { Id } = await rest.post<{ Id: string }>("/containers/create", body);
      overtook = deleting();
      await removal;
      assert.equal(deleting(), false);
      await cli.ok("rm", Id);
    }
  });

  it("runs an exec after thousands that were never started", async () => {
    await cli.ok("run", "-d", "--name", "host", "busybox", "sleep", "1000");
    const create = () => rest.post<{ Id: string }>("/containers/host/exec", { Cmd: ["sleep", "1000"] });
    const [running, forgotten] = [await create(), await create()];
    await rest.post(`/exec/${running.Id}/start`, { Detach: true });
    for (let i = 0; i < 4096; i += 32) await Promise.all(Array.from({ length: 32 }, create));
    assert.equal(await cli.ok("exec", "host", "echo", "runs"), "runs");
    assert.equal((await rest.get<{ Running: boolean }>(`/exec/${running.Id}/json`)).Running, true);
    await assert.rejects(rest.get(`/exec/${forgotten.Id}/json`), /No such exec instance/);
    await cli.ok("rm", "-f", "host");
  });

  it("rotates a container's log at 20 MB, unless its options say otherwise", async () => {
    const logs = async (...options: string[]) => {
      // JSON needs six bytes for each zero byte
      const id = await cli.ok("run", "-d", ...options, "busybox", "head", "-c", "4000000", "/dev/zero");
      await cli.ok("wait", id);
      const folder = dirname(await cli.ok("inspect", "-f", "{{.LogPath}}", id));
      const files = readdirSync(folder).filter((name) => name.includes("-json.log"));
      const sizes = files.map((name) => statSync(join(folder, name)).size);
      await cli.ok("rm", id);
      return sizes.map((size) => Math.round(size / 1e6)).sort((a, b) => a - b);
    };
    assert.deepEqual(await logs(), [4, 20]);
    assert.deepEqual(await logs("--log-opt", "max-size=-1"), [24]);
    assert.doesNotMatch(await cli.ok("info", "-f", "{{.Warnings}}"), /fill the disk/);
  });

  it("removes the oldest steps from a build cache that is too large", async () => {
    const cached = async () => {
      const usage = await rest.get<{ BuildCache: { Description: string }[] }>("/system/df?type=build-cache");
      return usage.BuildCache.flatMap(({ Description }) => /of=\/(\w+)/.exec(Description)?.[1] ?? []);
    };
    // each step takes 4 MB with its archive, and counts when no image has it
    for (const name of ["old", "new"]) {
      const { image } = await builds.ok([`RUN dd if=/dev/urandom of=/${name} bs=1M count=2`]);
      await cli.ok("rmi", image);
    }
    await builds.ok(["ENV A=1"]);
    await until("one step is left", async () => (await cached()).length < 2, 90_000);
    assert.deepEqual(await cached(), ["new"]);
  });

  it("frees space by rmi and prune when the disk is full", async () => {
    for (const name of ["first", "second"]) {
      const files = [{ path: name, content: Buffer.alloc(3 << 20, 1) }];
      const input = await buildImage({ tag: `${name}:1`, files, cmd: ["/none"] });
      assert.equal((await cli.run(["load"], { input })).code, 0);
    }
    await cli.ok("tag", "first:1", "first:2");
    const script = "dd if=/dev/zero of=/data/f bs=1M count=3; cp /data/f /f";
    await cli.ok("run", "-v", "data:/data", "busybox", "sh", "-c", script);
    await builds
      .ok(["RUN dd if=/dev/urandom of=/step bs=1M count=1"])
      .then(({ image }) => cli.ok("rmi", image));
    const fillers = join(fixture.lab.dir, "fillers");
    mkdirSync(fillers);
    const free = () => statfsSync(fillers).bfree * statfsSync(fillers).bsize;
    const frees = async (...args: string[]) => {
      const file = join(fillers, String(readdirSync(fillers).length));
      writeFileSync(file, "");
      const fill =
        'for size in 64M 1M 4K; do while fallocate -o "$(stat -c %s "$0")" -l $size "$0"; do :; done; done';
      spawnSync("sh", ["-c", `sync -f "$0"; ${fill}; cat /dev/zero >> "$0"`, file]);
      assert.throws(() => writeFileSync(`${file}.probe`, Buffer.alloc(8192)), /ENOSPC/);
      const before = free();
      await cli.ok(...args);
      await until(`${args.join(" ")} frees space`, async () => free() > before + 1e6);
    };
    try {
      await frees("rmi", "first:1", "first:2");
      await frees("container", "prune", "-f");
      await frees("volume", "prune", "-af");
      await frees("builder", "prune", "-af");
      await frees("image", "prune", "-af");
    } finally {
      rmSync(fillers, { recursive: true });
      await cli.run(["load"], { input: await busyboxImage() });
    }
  });
});
