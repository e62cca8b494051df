import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { buildImage, tar } from "../../../tools/src/image.ts";
import { type Cli, creel, docker } from "../../src/clients/cli.ts";
import { busyboxImage } from "../../src/images/images.ts";
import { useLab } from "../../src/lab/fixture.ts";
import { useSharedEngine } from "../../src/lab/shared-lab.ts";
import { until } from "../../src/wait.ts";

/** Compresses the input with a program. */
function through(program: string, input: Uint8Array): Buffer {
  const { status, stdout, stderr } = spawnSync(program, ["-c"], { input, maxBuffer: 1 << 30 });
  assert.equal(status, 0, `${program}: ${stderr}`);
  return stdout;
}

/** Parses a size in the docker client's format, such as "1.5MB". */
function bytes(text: string): number {
  const [, number, unit] = /^([\d.]+)(B|kB|MB|GB)/.exec(text) ?? assert.fail(`no size: ${text}`);
  return Number(number) * 1000 ** ["B", "kB", "MB", "GB"].indexOf(unit!);
}

describe("the image store", () => {
  const fixture = useSharedEngine();
  let cli: Cli;
  let own: Cli;
  let dir: string;
  let busybox: Buffer;

  before(async () => {
    cli = docker(fixture.lab);
    own = creel(fixture.lab);
    dir = mkdtempSync(join(tmpdir(), "ce-images-"));
    busybox = await busyboxImage();
  });
  after(() => dir && rmSync(dir, { recursive: true, force: true }));
  afterEach(() => cli.ok("system", "prune", "-af"));
  const load = async (archive: Uint8Array) => {
    const { code, stdout, stderr } = await cli.run(["load"], { input: archive });
    assert.equal(code, 0, stderr);
    return stdout.trim();
  };

  it("loads and imports archives compressed with xz and bzip2", async () => {
    for (const program of ["xz", "bzip2"]) {
      assert.equal(await load(through(program, busybox)), "Loaded image: busybox:latest");
      await cli.ok("create", "--name", "source", "busybox", "true");
      const files = join(dir, "files.tar");
      await cli.ok("export", "-o", files, "source");
      writeFileSync(`${files}.${program}`, through(program, readFileSync(files)));
      await cli.ok("import", `${files}.${program}`, `by-${program}`);
      assert.equal(await cli.ok("run", "--rm", `by-${program}`, "/bin/echo", "hello"), "hello");
      await cli.ok("rm", "source");
      await cli.ok("rmi", `by-${program}`, "busybox");
    }
  });

  it("takes the keys of an image's configuration in any case", async () => {
    const layer = await tar([{ path: "busybox", content: readFileSync("/bin/busybox"), mode: 0o755 }]);
    const diffId = `sha256:${createHash("sha256").update(layer).digest("hex")}`;
    const config = {
      OS: "linux",
      Config: { user: "1234", CMD: ["/busybox", "id", "-u"] },
      RootFS: { type: "layers", diff_ids: [diffId] },
    };
    const manifest = [{ Config: "config.json", RepoTags: ["cased:1"], Layers: ["layer.tar"] }];
    await load(
      await tar([
        { path: "layer.tar", content: layer },
        { path: "config.json", content: Buffer.from(JSON.stringify(config)) },
        { path: "manifest.json", content: Buffer.from(JSON.stringify(manifest)) },
      ]),
    );
    assert.equal(await cli.ok("run", "--rm", "cased:1"), "1234");
  });

  it("finds an image by its manifest's digest", async () => {
    await load(busybox);
    const archive = join(dir, "saved.tar");
    await cli.ok("save", "-o", archive, "busybox");
    const { stdout } = spawnSync("tar", ["-xOf", archive, "index.json"], { encoding: "utf8" });
    const digest = JSON.parse(stdout).manifests[0].digest;
    for (const name of [`busybox@${digest}`, `busybox:latest@${digest}`, digest]) {
      assert.equal(await cli.ok("run", "--rm", "--pull", "never", name, "echo", "found"), "found");
    }
    const other = `busybox@sha256:${createHash("sha256").update("other").digest("hex")}`;
    assert.match((await cli.fails("run", "--rm", "--pull", "never", other)).stderr, /No such image/);
  });

  it("detects damaged content, and repairs it with the next load", async () => {
    await load(busybox);
    assert.match(await own.ok("image", "verify"), /^1 image verified, .* nothing is damaged$/);
    const id = await cli.ok("image", "inspect", "-f", "{{.Id}}", "busybox");
    const blobs = join(fixture.lab.dir, "node1/data/content/sha256");
    const layer = readdirSync(blobs).find((name) => readFileSync(join(blobs, name)).length > 100_000)!;
    const content = readFileSync(join(blobs, layer));
    content[content.length >> 1]! ^= 1;
    writeFileSync(join(blobs, layer), content);
    const found = await own.fails("image", "verify", "busybox");
    assert.equal(found.code, 1);
    assert.match(found.stdout, new RegExp(`busybox:latest: sha256:${layer}: layer is damaged`));
    await own.fails("image", "verify", "--repair");
    await cli.fails("save", "-o", join(dir, "x.tar"), "busybox");
    await load(busybox);
    assert.match(await own.ok("image", "verify"), /nothing is damaged/);
    assert.equal(await cli.ok("image", "inspect", "-f", "{{.Id}}", "busybox"), id);
    assert.match((await own.fails("image", "verify", "nope")).stderr, /No such image: nope:latest/);
  });

  it("has deleted the files of a large removed image when it reports its disk usage", async () => {
    const files = Array.from({ length: 1500 }, (_, n) => ({ path: `f${n}`, content: Buffer.alloc(3000, n) }));
    await load(await buildImage({ tag: "large:1", files, cmd: ["/x"] }));
    assert.match(await cli.ok("rmi", "large:1"), /^Deleted: /m);
    await cli.ok("system", "df");
    const driver = await cli.ok("info", "--format", "{{.Driver}}");
    assert.deepEqual(readdirSync(join(fixture.lab.dir, "node1/data", driver, "staging")), []);
  });

  it("reports the space that prune frees, with shared layers counted once", async () => {
    await load(busybox);
    await cli.ok("run", "--name", "user", "busybox", "true");
    const text = "x".repeat(3_000_000);
    const commit = async (name: string) => {
      await cli.ok(
        "run",
        "--name",
        name,
        "busybox",
        "sh",
        "-c",
        `dd if=/dev/urandom of=/${name} bs=1M count=3`,
      );
      await cli.ok("commit", name, name);
      await cli.ok("rm", name);
    };
    await commit("first");
    await commit("second");
    await load(await buildImage({ tag: "alone:1", files: [{ path: "text", content: Buffer.from(text) }] }));
    const images = async (tool: Cli) => {
      const lines = await tool.ok("system", "df", "--format", "{{.Type}} {{.Size}} {{.Reclaimable}}");
      const [, size, free] = /^Images (\S+) (\S+)/m.exec(lines)!;
      return { size: bytes(size!), free: bytes(free!) };
    };
    const before = await images(cli);
    const reported = await images(own);
    assert.ok(
      Math.abs(reported.free - before.free) < 0.01 * before.free,
      `${reported.free}, not ${before.free}`,
    );
    const pruned = await cli.ok("image", "prune", "-af");
    const freed = bytes(/Total reclaimed space: (\S+)/.exec(pruned)![1]!);
    assert.ok(Math.abs(freed - before.free) < 0.01 * before.free, `${freed} freed, ${before.free} said`);
    assert.ok(freed > 18_000_000, `${freed}: blobs and files of three images`);
    const after = await images(cli);
    assert.ok(after.free < 10_000, `${after.free} is left to free`);
    assert.ok(Math.abs(before.size - freed - after.size) < 0.02 * before.size);
    await cli.ok("rm", "user");
  });
});

describe("the image store with image-gc", () => {
  const flags = ["--image-gc", "max-age=4s", "--image-gc", "interval=1s"];
  const fixture = useLab({ nodes: 1, managers: 1, join: false, flags });

  it("removes only images that no container has used for a long time", async () => {
    const cli = docker(fixture.lab);
    for (const tag of ["used:1", "old:1", "old:2"]) {
      const files = [{ path: "text", content: Buffer.from(tag) }];
      const { code, stderr } = await cli.run(["load"], {
        input: await buildImage({ tag, files, cmd: ["/x"] }),
      });
      assert.equal(code, 0, stderr);
    }
    await cli.ok("create", "--name", "user", "used:1");
    const names = async () => (await cli.ok("images", "--format", "{{.Repository}}:{{.Tag}}")).split("\n");
    await until("the unused ones are gone", async () => (await names()).length === 1);
    assert.deepEqual(await names(), ["used:1"]);
    await cli.ok("rm", "user");
    await until("the last one is gone", async () => (await names())[0] === "");
  });
});
